"""Runs interleavings side by side, each in a database of its own, and counts the verdicts."""

import collections
import concurrent.futures
import contextlib
import queue
import random
import re
import signal
import threading
import traceback

from .judge import Judge, Wrong
from .runner import STATEMENT_SECONDS, Run
from .schedule import PAUSED, SESSIONS


class Freezer:
    """A context that several runs enter together. The process is stopped from the entry of the last until all have left."""

    def __init__(self, process, runs):
        self.process = process
        self.entry = threading.Barrier(runs, lambda: process.send_signal(signal.SIGSTOP), 2 * STATEMENT_SECONDS)
        self.exit = threading.Barrier(runs, self.thaw, 2 * STATEMENT_SECONDS)

    def __enter__(self):
        self.entry.wait()

    def __exit__(self, *_):
        self.exit.wait()

    def thaw(self):
        self.process.send_signal(signal.SIGCONT)

    def abort(self):
        self.entry.abort()
        self.exit.abort()
        self.thaw()


class Campaign:
    """Judges `server` by `postgres`. `repeat` is the command that runs this campaign."""

    expects_waits = True

    def __init__(self, server, postgres, lanes, seed, repeat):
        self.server, self.postgres, self.lanes, self.seed, self.repeat = server, postgres, lanes, seed, repeat
        self.free, self.created = queue.SimpleQueue(), 0
        self.lock = threading.Lock()
        self.verdicts, self.remarks = collections.Counter(), collections.defaultdict(collections.Counter)
        # The interleavings with a wrong outcome, and those that could not be run.
        self.wrong, self.broken = [], []

    @contextlib.contextmanager
    def databases(self):
        """Lends a database of each server. After an exception they may still have objects, and are not used again."""
        try:
            pair = self.free.get_nowait()
        except queue.Empty:
            with self.lock:
                self.created += 1
                pair = [server.create_database(f"lane{self.created}") for server in (self.server, self.postgres)]
        yield pair
        self.free.put(pair)

    def nodes(self, interleaving, is_frozen=False):
        """The node of each session. Those of a frozen run keep away from the paused session's node."""
        draw, nodes = random.Random(f"{self.seed} {interleaving.name}"), range(len(self.server.ports))
        paused = draw.choice(nodes)
        others = [node for node in nodes if node != paused or not is_frozen]
        return {session: paused if session == PAUSED else draw.choice(others) for session in SESSIONS}

    def play(self, interleaving, freezer=None):
        is_frozen = freezer is not None
        nodes = self.nodes(interleaving, is_frozen)
        try:
            with self.databases() as (ours, theirs):
                found = Run(ours, interleaving, nodes).play_interleaved(freezer=freezer)
                judge = Judge(ours if interleaving.change.is_native else theirs, interleaving, is_frozen, self.expects_waits and not is_frozen)
                try:
                    self.count(interleaving, judge.verdict(found), found, judge)
                except Wrong as error:
                    self.report(self.wrong, interleaving, f"{error}\nnodes: {nodes}\n{judge.describe(found)}")
        except Exception:
            if freezer:
                freezer.abort()
            self.report(self.broken, interleaving, traceback.format_exc(-3))

    def count(self, interleaving, verdict, found, judge):
        remarks = {"waits without being listed by pg_blocking_pids": found.has_unlisted_wait}
        if judge.postgres and judge.expects_waits:
            remarks["waits, unlike PostgreSQL"] = found.has_waited and not judge.postgres.has_waited
            remarks["does not wait, unlike PostgreSQL"] = judge.postgres.has_waited and not found.has_waited
        with self.lock:
            self.verdicts[f"{verdict} at {interleaving.level}" if verdict.isdigit() else verdict] += 1
            for remark in filter(remarks.get, remarks):
                self.remarks[remark][f"{interleaving.change.name}/{interleaving.form}/{interleaving.pause.name}"] += 1

    def report(self, failures, interleaving, text):
        with self.lock:
            failures.append(interleaving)
            print(f"\n== {interleaving.name}: {text}\nrepeat: SEED={self.seed} ONLY='^{re.escape(interleaving.name)}$' {self.repeat}\n", flush=True)

    def play_all(self, interleavings):
        pool = concurrent.futures.ThreadPoolExecutor(self.lanes)
        try:
            list(pool.map(self.play, interleavings))
        finally:
            pool.shutdown(wait=False, cancel_futures=True)

    def play_all_frozen(self, interleavings):
        """Each batch shares one stop of the node that has its paused sessions."""
        for node, member in enumerate(self.server.nodes):
            own = [one for one in interleavings if self.nodes(one, True)[PAUSED] == node]
            for first in range(0, len(own), self.lanes):
                batch = own[first : first + self.lanes]
                freezer = Freezer(member.process, len(batch))
                with concurrent.futures.ThreadPoolExecutor(len(batch)) as pool:
                    list(pool.map(self.play, batch, [freezer] * len(batch)))
                for other in range(len(self.server.ports)):
                    self.server.admin.through(other).wait_for("SELECT count(*) > 0 FROM pg_class")

    def conclude(self):
        """Prints the counts, and fails if an interleaving has."""
        for remark, names in self.remarks.items():
            print(f"{remark}: {names.total()}, as in {' '.join(sorted(names)[:40])}")
        print(", ".join(f"{verdict}: {count}" for verdict, count in [*sorted(self.verdicts.items()), ("wrong", len(self.wrong)), ("not run", len(self.broken))]))
        assert not self.wrong and not self.broken, "failed:\n" + "\n".join(one.name for one in self.wrong + self.broken)


class Search(Campaign):
    """Expects wrong outcomes, and prints only their reasons."""

    def report(self, failures, interleaving, text):
        if failures is self.broken:
            return super().report(failures, interleaving, text)
        failures.append(interleaving)
        print(f"{interleaving.name}: {text.splitlines()[0]}\n", end="")
