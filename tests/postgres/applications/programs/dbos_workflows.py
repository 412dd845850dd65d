import os
import sys

from dbos import DBOS, Queue, SetWorkflowID

DBOS(config={"name": "shop", "system_database_url": os.environ["DATABASE_URL"], "run_admin_server": False, "enable_otlp": False})
queue = Queue("prices", concurrency=2)


@DBOS.workflow()
def price(item):
    return item * 10


@DBOS.workflow()
def order(items):
    total = sum(handle.get_result() for handle in [queue.enqueue(price, item) for item in items])
    DBOS.set_event("total", total)
    return total - DBOS.recv("discount", timeout_seconds=600)


DBOS.launch()
if sys.argv[1] == "migrate":
    with SetWorkflowID("first"):
        DBOS.start_workflow(order, [1, 2, 3])
    assert DBOS.get_event("first", "total", timeout_seconds=120) == 60
else:
    DBOS.send("first", 5, "discount")
    assert DBOS.retrieve_workflow("first").get_result() == 55
    assert len(DBOS.list_workflows(status="SUCCESS", name="price")) == 3
# The second process recovers the workflow that this interrupts.
os._exit(0)
