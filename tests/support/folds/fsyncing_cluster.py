"""The simplest cluster that ``vizctl check`` can judge."""

from tests.support.events.decoded import window_event
from tests.support.folds.logged_cluster import HOUR_MS, LoggedCluster
from tests.support.folds.windows import mark


class Cluster(LoggedCluster):
    """Three nodes without shards, which send an fsync each second."""

    def __init__(self, max_age_ms: int = HOUR_MS) -> None:
        super().__init__(max_age_ms)
        self.processes = {1: 1, 2: 1, 3: 1}
        self.fsync_ms = dict.fromkeys(self.processes, 1)
        self._incarnation = 1
        self.connect(*self.processes)
        self.work(10)

    def work(self, seconds: int) -> None:
        for _ in range(seconds):
            events = [
                window_event("Wal.Fsync", node, ts=self.now_ms, node=node, ms=self.fsync_ms[node])
                for node in self.processes
            ]
            marks = [mark(node, process, events=1) for node, process in self.processes.items()]
            self.happen(events, *marks, length_ms=1_000)

    def stop(self, *nodes: int, end: str = "closed") -> None:
        self.happen([], *(mark(node, self.processes.pop(node), connected=False, end=end) for node in nodes))

    def die(self, node: int) -> None:
        del self.processes[node]
        self.kill(node)

    def come_back(self, node: int) -> None:
        self._incarnation += 1
        self.processes[node] = self._incarnation
        self.happen([], mark(node, self._incarnation, connected=True))
        self.report("Swim.Alive", node=node)

    def report(self, kind: str, publisher: int | None = None, owner: int | None = None, **values: object) -> None:
        """Send an event, by default from the first node that runs."""
        publisher = publisher or min(self.processes)
        event = window_event(kind, publisher, owner, ts=self.now_ms, **values)
        self.happen([event], mark(publisher, self.processes[publisher], events=1))
