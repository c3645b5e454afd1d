"""Tests of ``vizd.ingest.turns``: nodes with the client library's buffer flood a daemon, on a simulated clock."""

from collections import Counter

from twisted.trial.unittest import SynchronousTestCase

from tests.support.sim.daemon import SimulatedDaemon
from tests.support.sim.node_process import Process
from vizd.eventlog.window import Window
from vizd.events.catalogue import EventClass
from vizd.ingest.turns import PIECE_EVENTS
from vizd.wire.vizd_pb2 import Hello, VizEvent

TICK_MS = 100
ALLOWANCE = 300
QUIET = 9


class Flooded(SimulatedDaemon):
    """A daemon with a fixed allowance.

    :ivar fsyncs: how many each node emits in a tick.
    :ivar taken: for each tick, the number of events that it has stored, by node.
    """

    def __init__(self, fsyncs: dict[int, int], max_buffered_events: int = 100_000) -> None:
        super().__init__(TICK_MS, allowance=ALLOWANCE)
        self.fsyncs = fsyncs
        self.taken: list[Counter[int]] = []
        self._elected: set[int] = set()
        self._nodes = {
            node: Process(
                Hello(node=node, node_name=f"db-{node}", incarnation=1), max_buffered_events, self.loop, self.calls
            )
            for node in fsyncs
        }
        self.log.listen(self._count)

    def _count(self, window: Window) -> None:
        for mark in window.marks:
            self.taken[-1][mark.publisher.node] += mark.events
        self._elected |= {each.shard for each in window.facets if each.kind.name == "LeaderElected"}

    def has_unread(self) -> bool:
        return False

    def publish(self) -> None:
        self.taken.append(Counter())
        for node, process in self._nodes.items():
            fsync = VizEvent(ts_ms=self.now_ms, wal={"node": node, "fsync": {"ms": 1}})
            process.emit([(fsync.SerializeToString(), EventClass.GAUGE)] * self.fsyncs[node])
            process.speak(self.now_ms)

    def ticks_until_elected(self, node: int) -> int:
        """Emit an election on a node, and return in which tick from now it is stored."""
        shard = len(self._elected)
        election = VizEvent(ts_ms=self.now_ms, raft={"shard": shard, "term": 1, "leader_elected": {"node": node}})
        self._nodes[node].emit([(election.SerializeToString(), EventClass.TRANSITION)])
        before = len(self.taken)
        while shard not in self._elected:
            self.run(TICK_MS / 1_000)
        return len(self.taken) - before

    def opened_rules(self) -> set[str]:
        return {finding.rule for finding, word in self.told if word == "opened"}


class FloodTests(SynchronousTestCase):
    def flooded(self, fsyncs: dict[int, int], max_buffered_events: int = 100_000) -> Flooded:
        daemon = Flooded(fsyncs, max_buffered_events)
        self.addCleanup(daemon.end)
        return daemon

    def test_a_tick_takes_little_more_than_its_allowance_however_large_a_message_is(self) -> None:
        daemon = self.flooded({1: 3_000}).run(2)
        totals = [each.total() for each in daemon.taken]
        self.assertLessEqual(max(totals), ALLOWANCE + PIECE_EVENTS)
        self.assertGreaterEqual(sum(totals[-10:]), 10 * ALLOWANCE)

    def test_a_quiet_node_never_waits(self) -> None:
        daemon = self.flooded({1: 500, 2: 500, 3: 500, QUIET: 20}).run(1)
        self.assertEqual([daemon.ticks_until_elected(QUIET) for _ in range(10)], [1] * 10)
        self.assertFalse(daemon.folds.cluster.members[QUIET].is_waiting)

    def test_loud_nodes_get_equal_parts_whatever_they_offer(self) -> None:
        daemon = self.flooded({1: 400, 2: 2_000}, max_buffered_events=5_000).run(6)
        totals = sum(daemon.taken[20:], Counter[int]())
        self.assertApproximates(totals[1] / totals[2], 1, 0.2)

    def test_an_election_overtakes_the_fsyncs_of_its_node(self) -> None:
        daemon = self.flooded({1: 1_000, 2: 1_000}).run(3)
        self.assertLessEqual(daemon.ticks_until_elected(1) * TICK_MS, 2_000)

    def test_the_only_finding_is_the_overload_and_it_ends_with_the_flood(self) -> None:
        daemon = self.flooded({1: 500, 2: 500, QUIET: 0}, max_buffered_events=4_000).run(8)
        self.assertEqual(daemon.opened_rules(), {"daemon-late"})
        self.assertRegex(daemon.told[-1][0].detail, "^The daemon is overloaded: .* They have dropped some")
        daemon.fsyncs.update({1: 1, 2: 1})
        daemon.run(8)
        self.assertEqual((daemon.opened_rules(), daemon.told[-1][1]), ({"daemon-late"}, "closed"))

    def test_a_node_that_waits_for_longer_than_a_silence_is_not_silent(self) -> None:
        daemon = self.flooded({1: 400, 2: 400}).run(1)
        daemon.allowance = 0
        daemon.run(20)
        self.assertEqual(sum(daemon.taken[-150:], Counter[int]()).total(), 0)
        self.assertEqual(daemon.opened_rules(), {"daemon-late"})

    def test_a_burst_opens_no_finding_and_loses_nothing(self) -> None:
        daemon = self.flooded({1: 1}).run(1)
        daemon.fsyncs[1] = 3_000
        daemon.run(0.1)
        daemon.fsyncs[1] = 0
        daemon.run(6)
        self.assertEqual((sum(daemon.taken, Counter[int]()), daemon.told), ({1: 3_010}, []))
