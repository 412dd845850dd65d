import operator
import os
import sys
from typing import Annotated, TypedDict

from langgraph.checkpoint.postgres import PostgresSaver
from langgraph.graph import START, StateGraph
from langgraph.store.postgres import PostgresStore
from langgraph.types import Command, interrupt


class State(TypedDict):
    steps: Annotated[list[str], operator.add]


builder = StateGraph(State)
builder.add_sequence([("draft", lambda _: {"steps": ["drafted"]}), ("review", lambda _: {"steps": [interrupt("approve?")]})])
builder.add_edge(START, "draft")
thread = {"configurable": {"thread_id": "first"}}
url = os.environ["DATABASE_URL"]

with PostgresSaver.from_conn_string(url) as saver, PostgresStore.from_conn_string(url) as store:
    saver.setup()
    store.setup()
    graph = builder.compile(checkpointer=saver, store=store)
    if sys.argv[1] == "migrate":
        assert graph.invoke({"steps": ["asked"]}, thread)["steps"] == ["asked", "drafted"]
        store.put(("users", "ada", "notes"), "tea", {"kind": "drink", "rank": 2}, ttl=600)
        store.put(("users", "grace", "notes"), "pie", {"kind": "food", "rank": 5})
    else:
        assert graph.invoke(Command(resume="approved"), thread)["steps"] == ["asked", "drafted", "approved"]
        assert [state.metadata["step"] for state in graph.get_state_history(thread)] == [2, 1, 0, -1]
        assert len(list(saver.list(thread, filter={"source": "input"}))) == 1
        saver.delete_thread("first")
        assert saver.get(thread) is None

        assert store.get(("users", "ada", "notes"), "tea").value["rank"] == 2
        assert [item.key for item in store.search(("users",), filter={"kind": "food"})] == ["pie"]
        assert store.list_namespaces(prefix=("users",), max_depth=2) == [("users", "ada"), ("users", "grace")]
        store.delete(("users", "grace", "notes"), "pie")
        assert store.sweep_ttl() == 0
        assert [item.key for item in store.search(("users",))] == ["tea"]
