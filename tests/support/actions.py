"""The actions of operators on a log in memory, with a simulated clock; and requests for the tests of the folds."""

from collections.abc import Coroutine
from itertools import count
from typing import Any

from twisted.internet.defer import Deferred, ensureDeferred
from twisted.internet.task import Clock

from tests.support.coalescer import some_coalescer
from vizd.actions.removals import RemovalActions
from vizd.actions.silences import SilenceActions
from vizd.actions.store import RequestStore
from vizd.daemon.cluster_queries import ClusterQueries
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.requests import Acknowledge, BeginSilence, EndSilences
from vizd.eventlog.window_builder import WindowBuilder
from vizd.folds import Folds, Settings
from vizd.ingest.inbox import Inbox
from vizd.ingest.registry import Registry

START_MS = 1_765_000_000_000
HOUR_MS = 3_600_000

_numbers = count(1)


def request_id() -> str:
    return f"{next(_numbers):08x}"


def begin(duration_ms: int, *nodes: int, by: str | None = "Ana", **fields: Any) -> BeginSilence:
    return BeginSilence(id=request_id(), by=by, duration_ms=duration_ms, nodes=nodes, **fields)


def end(silence: BeginSilence | None, by: str | None = "Ana") -> EndSilences:
    """Return the request to end a silence; ``None``: all."""
    return EndSilences(id=request_id(), by=by, silence_id=silence and silence.id)


def acknowledge(incident_id: str, by: str = "Ana", duration_ms: int = 24 * HOUR_MS, note: str = "") -> Acknowledge:
    return Acknowledge(id=request_id(), by=by, incident_id=incident_id, duration_ms=duration_ms, note=note)


class ActingDaemon:
    """The parts of a daemon between an action and the folds.

    :ivar obstacle: why nothing can be stored, as far as the daemon knows.
    :ivar can_append: whether the log accepts windows.
    """

    def __init__(self) -> None:
        self.clock = Clock()
        self.obstacle: str | None = None
        self.can_append = True
        self.inbox = Inbox()
        self.log = MemoryLog("test", HOUR_MS, 1 << 30)
        self.folds = Folds(Settings(HOUR_MS))
        self.folds.subscribe_to(self.log)
        builder = WindowBuilder(self.log, self.now_ms(), 0)
        self.coalescer = some_coalescer(
            self.inbox, builder, 50, self.clock, self.now_ms, sleeps=True, can_append=lambda: self.can_append
        )
        self.coalescer.startService()
        self.store = RequestStore(self.coalescer, lambda: self.obstacle, self.clock, self.now_ms)
        self.log.listen(self.store.process_window)
        self.list_members = ClusterQueries(self.folds, Registry(), lambda: None, self.now_ms).stored_members
        self.silences = SilenceActions(self.store, self.folds.silences, self.list_members, self.now_ms)
        self.removals = RemovalActions(self.store, self.list_members)

    def now_ms(self) -> int:
        return START_MS + round(self.clock.seconds() * 1_000)

    def wait(self, seconds: float) -> None:
        self.clock.pump([0.05] * round(seconds * 20))

    def receive_mark(self, node: int, *, connected: bool) -> None:
        """Put the start or the end of a node's stream into the inbox."""
        publisher = PublisherId(node, f"db-{node}", 1)
        self.inbox.append_mark(PublisherMark(publisher, 1, 0, connected=connected, end="" if connected else "closed"))

    def run[T](self, action: Coroutine[Any, Any, T]) -> Deferred[T]:
        """Start an action, and let two windows' time pass."""
        result = ensureDeferred(action)
        self.wait(0.1)
        return result
