"""A simulation and real nodes in one log, on a simulated clock."""

import re
from collections.abc import Iterable
from typing import Any

from twisted.logger import LogLevel
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import window_event
from tests.support.folds.restored import Keyframes
from tests.support.log_lines import logged
from tests.support.sim.messages import Messages
from vizd.daemon.simulation_guard import SimulationGuard
from vizd.diagnosis.availability.days import Totals
from vizd.eventlog.marks import CLOSED, FORGOTTEN, PublisherId, PublisherMark, SilenceRequest
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window import Window
from vizd.eventlog.window_builder import ReceivedMessage, WindowBuilder
from vizd.events.simulations import simulated_incarnation
from vizd.events.watchers import STAND_IN, WATCHER
from vizd.folds import Folds, Settings

START_MS = 1_765_000_000_000
TICK_MS = 500
SIMULATED = [PublisherId(node, f"node-{node}", simulated_incarnation(node, is_forced=False)) for node in range(1, 6)]
REAL = [PublisherId(node, f"db-{node}", incarnation=7) for node in (1, 2, 3)]
HASHED = [PublisherId(4_000_000_000 + node, f"node-{node}", incarnation=7) for node in (1, 2, 3)]
WATCHER_STREAM = PublisherId(99, "watcher", WATCHER)


def marked(publishers: Iterable[PublisherId], **fields: Any) -> list[ReceivedMessage]:
    return [ReceivedMessage.of_mark(PublisherMark(each, 1, 0, **fields)) for each in publishers]


def connects(publishers: Iterable[PublisherId]) -> list[ReceivedMessage]:
    return marked(publishers, connected=True)


def disconnects(publishers: Iterable[PublisherId], end: str = CLOSED) -> list[ReceivedMessage]:
    return marked(publishers, connected=False, end=end)


class GuardedLog:
    """A log with its guard, its folds and one receiver of notifications."""

    def __init__(self, now_ms: int = START_MS) -> None:
        self.now_ms = now_ms
        self.log = MemoryLog("here", 3_600_000, 1 << 30)
        self.log.listen(self._fold)
        self.builder = WindowBuilder(self.log, now_ms, now_ms)
        self._use(Folds(Settings()))

    def _use(self, folds: Folds) -> None:
        self.folds = folds
        self.guard = SimulationGuard(folds)
        self.messages = Messages(folds)

    def _fold(self, window: Window) -> None:
        for fold in self.folds.in_order:
            fold.fold(window)
        self.guard.process_window(window)

    def restart(self) -> None:
        """Continue from a keyframe."""
        keyframes = Keyframes(alone=True)
        keyframes.draw(self.log.head, self.folds)
        keyframes.make_all()
        folds, _ = keyframes.restored()
        self._use(folds)

    def tick(self, *messages: ReceivedMessage) -> None:
        self.now_ms += TICK_MS
        for group in self.guard.divide_tick(messages):
            self.builder.tick(group, self.now_ms, self.now_ms)
        self.messages.deliver(self.now_ms)

    def wait(self, seconds: int) -> None:
        for _ in range(seconds * 1_000 // TICK_MS):
            self.tick()

    def event(self, publisher: PublisherId, kind: str, **fields: Any) -> ReceivedMessage:
        facet, fragment = window_event(kind, publisher.node, ts=self.now_ms, **fields)
        return ReceivedMessage(PublisherMark(publisher, 1, 1, events=1), [facet], [fragment], len(fragment))

    def start(self, publishers: list[PublisherId], shards: int) -> None:
        """Connect a cluster, and elect its leaders in the same tick. Each node has all shards."""
        messages = connects(publishers)
        for shard in range(shards):
            leader = publishers[shard % len(publishers)]
            messages.append(self.event(leader, "Raft.LeaderElected", shard=shard, term=1, node=leader.node))
            messages += [
                self.event(each, "Lsm.WritePressureUpdate", owner=shard, node=each.node) for each in publishers
            ]
        self.tick(*messages)

    def simulate(self, then_s: int = 30) -> None:
        """Run a simulation, end it, and wait."""
        self.start(SIMULATED, shards=8)
        self.wait(5)
        self.tick(*disconnects(SIMULATED))
        self.wait(then_s)

    def silence(self, *nodes: int) -> None:
        self.tick(ReceivedMessage.of_mark(SilenceRequest(7_200_000, nodes).to_mark()))

    def kill(self, victim: PublisherId, reporter: PublisherId) -> None:
        self.tick(*disconnects([victim]))
        self.tick(self.event(reporter, "Swim.Confirm", node=victim.node))
        self.wait(30)

    @property
    def members(self) -> list[int]:
        return sorted(self.folds.cluster.statuses.nodes)

    @property
    def summary(self) -> str:
        summary = self.folds.incidents.summary()
        return " ".join(filter(None, (summary.severity, summary.title, summary.rest, summary.also)))

    @property
    def pages(self) -> list[tuple[int, str, str]]:
        return [(at_ms, each.title, each.body) for at_ms, each in self.messages.received if each.kind == "failure"]


class GuardCase(SynchronousTestCase):
    def setUp(self) -> None:
        self.daemon = GuardedLog()
        self.lines = self.enterContext(logged())

    def assertForgotten(self) -> None:
        self.assertEqual(self.daemon.summary, "All 3 nodes are up, all 3 shards take writes.")
        line = "a real node has connected, so the simulation is forgotten: nodes 1, 2, 3, 4 and 5"
        self.assertEqual(self.lines, [(LogLevel.info, line)])

    def assertMixed(self, members: list[int]) -> None:
        self.assertEqual(self.daemon.members, members)
        [(level, text)] = self.lines
        self.assertEqual(level, LogLevel.warn)
        self.assertRegex(text, "mixes real nodes with a simulation.* start the daemon with an empty log")


class ForgettingTests(GuardCase):
    def test_the_real_cluster_is_judged_as_on_a_fresh_daemon(self) -> None:
        for real in (REAL, HASHED):
            used = GuardedLog()
            used.simulate()
            used.messages.received.clear()
            fresh = GuardedLog(used.now_ms)
            for daemon in (used, fresh):
                daemon.start(real, shards=3)
                daemon.wait(10)
            self.assertEqual(used.summary, fresh.summary)
            self.assertEqual(len(used.folds.projection), len(fresh.folds.projection))
            for daemon in (used, fresh):
                daemon.kill(real[2], reporter=real[0])
            self.assertEqual(len(fresh.pages), 1)
            # A page ends with the incident's id, and that with a seq of the log.
            self.assertEqual(*(re.sub(r"(Incident: \S+)\.\d+", r"\1", str(each.pages)) for each in (used, fresh)))

    def test_a_silence_for_its_nodes_ends_with_them_and_only_the_real_death_pages(self) -> None:
        self.daemon.simulate(then_s=0)
        self.daemon.silence(1, 2, 3, 4, 5)
        self.daemon.wait(30)
        self.daemon.messages.received.clear()
        self.daemon.start(REAL, shards=2)
        self.daemon.wait(10)
        self.assertEqual(self.daemon.folds.silences.current, ())
        self.daemon.kill(REAL[2], reporter=REAL[0])
        self.assertEqual([title for _, title, _ in self.daemon.pages], ["CRITICAL: db-3 died."])

    def test_a_silence_for_the_whole_cluster_stays(self) -> None:
        self.daemon.simulate()
        self.daemon.silence()
        for_cluster = self.daemon.folds.silences.current
        self.daemon.silence(3)
        self.daemon.restart()
        self.daemon.start(REAL, shards=3)
        self.assertEqual((len(for_cluster), self.daemon.folds.silences.current), (1, for_cluster))

    def test_its_incident_stays_and_its_alert_ends(self) -> None:
        self.daemon.simulate()
        self.daemon.start(REAL, shards=3)
        self.daemon.wait(30)
        self.assertForgotten()
        [incident] = self.daemon.folds.incidents.between(None, None)
        self.assertNotRegex(repr(incident), "operator|db-|too long")
        [(_, page), (_, end)] = self.daemon.messages.received
        self.assertEqual((page.kind, end.closes_alert), ("failure", True))
        self.assertIn("This was a simulation", end.body)

    def test_the_wait_for_real_nodes_is_no_outage(self) -> None:
        self.daemon.simulate(then_s=60)
        self.daemon.start(REAL, shards=3)
        self.daemon.wait(5)
        folds = self.daemon.folds
        totals = Totals(folds.availability.record.periods, folds.incidents.between(None, None), self.daemon.now_ms)
        self.assertEqual(totals.times(START_MS, self.daemon.now_ms)["share"], 1)

    def test_keyframes_before_and_after_change_nothing(self) -> None:
        self.daemon.simulate()
        self.daemon.restart()
        self.daemon.start(REAL, shards=3)
        self.daemon.restart()
        self.daemon.wait(2)
        self.assertForgotten()

    def test_it_may_end_in_the_tick_of_the_first_real_node(self) -> None:
        self.daemon.start(SIMULATED, shards=8)
        self.daemon.tick(*disconnects(SIMULATED), *connects(REAL))
        self.daemon.start(REAL, shards=3)
        self.assertForgotten()

    def test_a_node_that_it_has_only_reported_goes_with_it(self) -> None:
        self.daemon.start(SIMULATED, shards=8)
        self.daemon.tick(self.daemon.event(SIMULATED[0], "Swim.Confirm", node=9), *disconnects(SIMULATED))
        self.daemon.start(REAL, shards=3)
        self.assertForgotten()

    def test_a_real_report_about_one_of_its_numbers_counts(self) -> None:
        self.daemon.simulate()
        self.daemon.tick(*connects(REAL), self.daemon.event(REAL[0], "Swim.Confirm", node=4))
        self.assertEqual(self.daemon.members, [1, 2, 3, 4])

    def test_real_nodes_that_an_operator_has_removed_do_not_count(self) -> None:
        self.daemon.tick(*connects(REAL), *disconnects(REAL))
        self.daemon.tick(*disconnects(REAL, FORGOTTEN))
        self.daemon.simulate()
        self.daemon.start(REAL, shards=3)
        self.assertForgotten()

    def test_the_incident_about_a_watched_address_stays_open(self) -> None:
        self.daemon.simulate()
        trouble = self.daemon.event(WATCHER_STREAM, "Watch.Trouble", address="db-2:7447", reason="refuses connections")
        self.daemon.tick(*connects([WATCHER_STREAM]), trouble)
        self.daemon.wait(5)
        self.assertEqual(self.daemon.members, [1, 2, 3, 4, 5])
        self.daemon.tick(*connects([PublisherId(77, "db-1", STAND_IN)]))
        self.assertEqual(self.daemon.members, [77])
        self.assertEqual([each.cause for each in self.daemon.folds.incidents.open_incidents()], ["watch-failing"])

    def test_the_incident_about_a_simulated_address_ends(self) -> None:
        self.daemon.start(SIMULATED, shards=8)
        self.daemon.tick(self.daemon.event(SIMULATED[0], "Watch.Trouble", address="x:1", reason="refuses connections"))
        self.daemon.simulate(then_s=1)
        self.daemon.start(REAL, shards=3)
        self.assertForgotten()

    def test_without_a_real_node_it_pages_and_stays(self) -> None:
        self.daemon.simulate(then_s=120)
        self.assertEqual((self.daemon.members, len(self.daemon.pages), self.lines), ([1, 2, 3, 4, 5], 1, []))


class MixedTests(GuardCase):
    def test_nothing_is_forgotten_while_a_simulated_node_is_connected(self) -> None:
        self.daemon.start(SIMULATED, shards=8)
        keys = len(self.daemon.folds.projection)
        self.daemon.tick(*disconnects(SIMULATED[1:]))
        self.daemon.tick(*connects(HASHED[:1]))
        self.daemon.tick(*disconnects(SIMULATED[:1]), *connects(HASHED[1:]))
        self.assertMixed([each.node for each in SIMULATED + HASHED])
        self.assertEqual(sorted(self.daemon.folds.projection.view().nodes), self.daemon.members)
        self.assertEqual(len(self.daemon.folds.projection), keys)

    def test_a_real_member_stays_although_a_simulation_has_used_its_number(self) -> None:
        self.daemon.tick(*connects(REAL), *disconnects(REAL))
        self.daemon.simulate()
        self.daemon.tick(*connects(REAL[:1]))
        self.assertMixed([1, 2, 3, 4, 5])

    def test_real_nodes_that_replace_a_whole_running_simulation_are_warned_about(self) -> None:
        self.daemon.start(SIMULATED[:3], shards=8)
        self.daemon.tick(*connects(REAL))
        self.assertMixed([1, 2, 3])

    def test_the_late_request_of_another_daemon_forgets_no_real_node(self) -> None:
        self.daemon.simulate()
        _, request, _ = self.daemon.guard.divide_tick(connects(REAL))
        self.daemon.start(REAL, shards=3)
        self.daemon.tick(*disconnects(REAL))
        self.daemon.tick(*request)
        self.assertEqual(self.daemon.members, [1, 2, 3])
        self.assertEqual(sorted(self.daemon.folds.projection.view().nodes), [1, 2, 3])
