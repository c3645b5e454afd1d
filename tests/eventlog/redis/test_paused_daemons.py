"""A random test of three daemons with one Redis, which are paused and continued while nodes move between them.

The logs and Redis are real. A paused daemon is one whose connections transfer nothing while the time advances.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass
from functools import wraps
from typing import Any

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test
from twisted.internet.defer import Deferred
from twisted.internet.task import deferLater
from twisted.internet.threads import blockingCallFromThread, deferToThread

from tests.support.eventlog.redis import Logs, numbered_events, reactor
from tests.support.processes.redis_server import RedisServer
from tests.support.search import SEARCH, examples
from tests.support.tcp_proxy import Proxy
from vizd.eventlog.marks import PublisherId, PublisherMark
from vizd.eventlog.redis.log import RedisLog
from vizd.eventlog.redis.ownership import SILENT_AFTER_S
from vizd.eventlog.window import Window, WindowDraft

DAEMONS = st.integers(0, 2)
PUBLISHERS = [PublisherId(node, f"node-{node}", 1) for node in (1, 2, 3)]
STEP_TIMEOUT_S = 60


@dataclass(eq=False)
class Daemon:
    """One log, and what the machine knows of it.

    :ivar windows: all that it has read.
    :ivar since_s: when it was last paused or continued.
    :ivar silent_at_s: the last time at which it had been paused for long enough to lose its nodes.
    """

    log: RedisLog
    proxy: Proxy
    windows: list[Window]
    is_paused: bool = False
    since_s: float = 0.0
    silent_at_s: float = float("-inf")

    def content_text(self) -> str:
        return repr([(window.position, list(window.fragments)) for window in self.windows])

    def seqs_of(self, publisher: PublisherId) -> list[int]:
        events = [json.loads(text) for window in self.windows for text in window.fragments]
        return [event["is"] for event in events if event["of"] == publisher.node]


def in_reactor(step: Callable[..., Any]) -> Callable[..., None]:
    """Run a coroutine in the reactor, and wait for it in the thread of Hypothesis."""

    @wraps(step)
    def run(*args: Any, **kwargs: Any) -> None:
        blockingCallFromThread(
            reactor, lambda: Deferred.fromCoroutine(step(*args, **kwargs)).addTimeout(STEP_TIMEOUT_S, reactor)
        )

    return run


class PausedDaemons(RuleBasedStateMachine):
    """The steps of the test, and what it expects after them.

    :ivar owners: the daemon of each connected node.
    :ivar sent: the last seq that each node has sent on its connection.
    """

    def __init__(self, case: Logs, server: RedisServer, proxies: list[Proxy]) -> None:
        super().__init__()
        self.case = case
        self.server = server
        self.proxies = proxies
        self.now_s = 0.0
        self.daemons: list[Daemon] = []
        self.owners: dict[PublisherId, Daemon] = {}
        self.sent: dict[PublisherId, int] = {}

    @initialize()
    @in_reactor
    async def start(self) -> None:
        self.server.ask("FLUSHALL")
        for proxy in self.proxies:
            log = await self.case.opened(f"redis://127.0.0.1:{proxy.port}", nodes=(), monotonic=lambda: self.now_s)
            self.daemons.append(Daemon(log, proxy, []))
            log.listen(self.daemons[-1].windows.append)
        for publisher, daemon in zip(PUBLISHERS, self.daemons, strict=True):
            await self.connect(publisher, daemon)

    @property
    def running(self) -> list[Daemon]:
        return [daemon for daemon in self.daemons if not daemon.is_paused]

    # Nodes.

    @rule(publisher=st.sampled_from(PUBLISHERS), to=DAEMONS)
    @in_reactor
    async def a_node_moves(self, publisher: PublisherId, to: int) -> None:
        if not self.daemons[to].is_paused:
            await self.connect(publisher, self.daemons[to])

    async def connect(self, publisher: PublisherId, daemon: Daemon) -> None:
        """Connect a node. It continues after the events that the log of its daemon has."""
        await daemon.log.nodes.claim(publisher.node)
        self.owners[publisher] = daemon
        self.sent[publisher] = len(daemon.seqs_of(publisher))
        await self.mark(daemon, publisher, connected=True)

    async def mark(self, daemon: Daemon, publisher: PublisherId, *, connected: bool) -> None:
        daemon.log.append(WindowDraft(0, 1, [], [], [PublisherMark(publisher, 1, 0, connected=connected)]))
        await daemon.log.flush()

    @rule()
    @in_reactor
    async def nodes_publish(self) -> None:
        """Append an event of each node. At a paused daemon, it stays on its way to Redis."""
        for publisher, daemon in self.owners.items():
            self.sent[publisher] += 1
            daemon.log.append(numbered_events(self.sent[publisher], 1, publisher))
        for daemon in self.running:
            await daemon.log.flush()

    # Daemons.

    @rule(which=st.sets(DAEMONS, min_size=1), seconds=st.sampled_from([0, 3, 7]))
    @in_reactor
    async def pause(self, which: set[int], seconds: int) -> None:
        for daemon in (self.daemons[index] for index in which):
            if not daemon.is_paused:
                daemon.proxy.stall(daemon.proxy.up, daemon.proxy.down)
                daemon.is_paused = True
                daemon.since_s = self.now_s
        await self.pass_time(seconds)

    @rule(which=DAEMONS, seconds=st.sampled_from([0, 3, 7]))
    @in_reactor
    async def go_on(self, which: int, seconds: int) -> None:
        await self.continue_daemon(self.daemons[which])
        await self.pass_time(seconds)

    async def continue_daemon(self, daemon: Daemon) -> None:
        """Continue a daemon. It looks for silent daemons before it has read anything."""
        if daemon.is_paused:
            daemon.proxy.heal()
            daemon.is_paused = False
            daemon.since_s = self.now_s
            await self.adopt_orphans(daemon, max_age_s=SILENT_AFTER_S)
            await self.append_and_read()

    async def pass_time(self, seconds: int) -> None:
        for _ in range(seconds):
            self.now_s += 1
            for daemon in self.daemons:
                if daemon.is_paused and self.now_s - daemon.since_s >= SILENT_AFTER_S:
                    daemon.silent_at_s = self.now_s
            await self.append_and_read()
            for daemon in self.running:
                await self.adopt_orphans(daemon)
            listening_since_s = min((daemon.since_s for daemon in self.running), default=self.now_s)
            for publisher, owner in self.owners.items():
                if owner.is_paused:
                    silent_s = self.now_s - max(owner.since_s, listening_since_s)
                    assert silent_s <= SILENT_AFTER_S, f"{publisher} stays at a silent daemon"

    async def append_and_read(self) -> None:
        """Let each running daemon append windows, until all of them have read the stream as of now."""
        while True:
            for daemon in self.running:
                daemon.log.append(WindowDraft(0, 1, [], [], []))
            logs = [daemon.log for daemon in self.running]
            while any(log.waiting_count or log.head != logs[0].head for log in logs):
                await deferLater(reactor, 0.001)
            if all(daemon.log._reader.read_until_s == self.now_s for daemon in self.running):
                return

    async def adopt_orphans(self, daemon: Daemon, max_age_s: float = 0) -> None:
        """Take over nodes, and check that their daemon was silent at most ``max_age_s`` ago."""
        for publisher in await daemon.log.adopt_orphans():
            owner = self.owners.pop(publisher)
            assert self.now_s - owner.silent_at_s <= max_age_s, (
                f"{publisher} was taken from a daemon that is not silent"
            )
            await self.mark(daemon, publisher, connected=False)

    @in_reactor
    async def teardown(self) -> None:
        """Check that all daemons have the same windows, with each event once and in order."""
        try:
            for daemon in self.daemons:
                await self.continue_daemon(daemon)
            await self.append_and_read()
            contents = {daemon.content_text() for daemon in self.daemons}
            assert len(contents) <= 1
            for publisher, sent in self.sent.items():
                seqs = self.daemons[0].seqs_of(publisher)
                # The last events of a node that was taken over may have been refused.
                last_seq = sent if publisher in self.owners else len(seqs)
                assert seqs == list(range(1, last_seq + 1)), (publisher, seqs)
        finally:
            for daemon in self.daemons:
                daemon.proxy.heal()
                await daemon.log.close()


class PausedDaemonsTests(Logs):
    KEEPS = False
    timeout = 120 * max(1, SEARCH)

    async def test_only_nodes_of_silent_daemons_are_taken_over_and_each_event_is_stored_once(self) -> None:
        server = self.redis()
        proxies = [Proxy(server.port) for _ in PUBLISHERS]
        for proxy in proxies:
            self.addCleanup(proxy.close)
        await deferToThread(
            run_state_machine_as_test, lambda: PausedDaemons(self, server, proxies), settings=examples(5, steps=15)
        )
