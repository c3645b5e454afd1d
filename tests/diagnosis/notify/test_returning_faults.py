"""A fault that returns: a disk runs out again, while a warning keeps its incident open.

The cluster and the pager run in simulated time. Node 1 leads the only shard.
"""

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.notifications import FakeReceiver, opened, record_of
from vizd.diagnosis.incidents.incident import Headline, Incident, Outline
from vizd.diagnosis.incidents.response import known
from vizd.diagnosis.incidents.response.faults import LOW_SPACE
from vizd.diagnosis.incidents.response.silenced import Silenced
from vizd.diagnosis.notify.inputs import Settings, Situation
from vizd.diagnosis.notify.outcome import Attempt
from vizd.diagnosis.notify.schedule import Schedule
from vizd.diagnosis.notify.sources import LogSource
from vizd.diagnosis.notify.stale_alarm import StaleAlarm
from vizd.eventlog.marks import SILENT
from vizd.eventlog.window import Window

GIB = 1 << 30
ENOUGH = 80 * GIB
TIGHT = 4 * GIB
"""The disk is nearly full, which is a warning."""
LOW = 100 << 20
"""The disk is running out, which is a critical forecast."""
FULL = 0
CALM_LIMIT_S = 90
"""It replaces the 10 minutes in the tests with a cluster, so that they are quick. ``ClockTests`` has the real limit."""
LONG_CALM_S = CALM_LIMIT_S + 10
RUNS_OUT = "CRITICAL: The disk of node 3 is running out of space."
IS_FULL = "CRITICAL: The disk of node 3 is full."
DIED = "CRITICAL: Node 3 died."
PAGER = FakeReceiver("pager", is_pager=True)


class Pager:
    """A receiver that rings for each key that is not open.

    :ivar rings: the titles of the messages for which it has rung.
    :ivar failures: those of all messages with the type ``failure``.
    """

    def __init__(self) -> None:
        self.alerts: list[str] = []
        self.rings: list[str] = []
        self.failures: list[str] = []

    def receive(self, schedule: Schedule) -> None:
        message = schedule.take(PAGER.key)
        if message is None:
            return
        schedule.finish(PAGER.key, Attempt())
        if message.closes_alert:
            self.alerts.remove(message.alert)
            return
        if message.kind == "failure":
            self.failures.append(message.title)
        if message.alert not in self.alerts:
            self.alerts.append(message.alert)
            self.rings.append(message.title)


class PagedCluster(ScriptedCluster):
    """Three nodes with probes, and a notifier that stores its state as the daemon does: only after a change.

    :ivar free_bytes: what the probe of each node reports.
    :ivar silence: the fields of the ``Situation`` that say what is silenced.
    """

    def __init__(self) -> None:
        self.schedule: Schedule | None = None
        super().__init__(shards=1, leaders=[1])
        self.report("Alive", self.nodes, self.nodes)
        self.pager = Pager()
        self.free_bytes = dict.fromkeys(self.nodes, ENOUGH)
        self.silence: dict[str, Any] = {}
        self.stored = b""
        self.start_notifier()

    def start_notifier(self) -> None:
        incidents = self.incidents.changed_since(0)
        self.schedule = Schedule(Settings(), [PAGER], self.stored, incidents, self.now_ms / 1_000)
        self._source = LogSource(self.folds, staleness=lambda: None, alarm=StaleAlarm("host"))
        self.told.clear()

    def _fold(self, window: Window) -> None:
        super()._fold(window)
        if self.schedule is None:
            return
        for _, incident in self.told:
            self.schedule.observe(incident)
        self.told.clear()
        self.schedule.advance(self.now_ms / 1_000, replace(self._source.situation(), **self.silence))
        self.pager.receive(self.schedule)
        if self.schedule.has_changed:
            self.stored = record_of(self.schedule)

    def probe(self, seconds: int, *, every_s: int = 1) -> None:
        for _ in range(seconds // every_s):
            self.send(*map(self._probe_event, self.talking()))
            self.wait(every_s - 0.05)

    def _probe_event(self, node: int) -> Any:
        free_bytes = self.free_bytes[node]
        if free_bytes == FULL:
            return self.event("Lsm.DiskProbeFailed", node, node=node, ms=1, full=True)
        return self.event("Lsm.DiskProbe", node, node=node, ms=1, free_bytes=free_bytes, total_bytes=100 * GIB)

    def fill(self, free_bytes: int, nodes: Iterable[int] = (3,)) -> None:
        """Leave so much on some disks, until the findings have followed."""
        self.free_bytes |= dict.fromkeys(nodes, free_bytes)
        self.probe(20)

    def calm(self, seconds: int, nodes: Iterable[int] = (3,)) -> None:
        """Free a little space, and wait for this time after the last critical finding has closed."""
        self.free_bytes |= dict.fromkeys(nodes, TIGHT)
        while any(each.open and each.severity == "critical" for each in self.folds.insight.findings()):
            self.probe(1)
        self.probe(seconds, every_s=5)

    def revive(self, node: int) -> None:
        self.start(node)
        self.open_shards(node)
        self.report("Alive", [node], self.talking())
        self.probe(5)


class ReturnCase(SynchronousTestCase):
    def setUp(self) -> None:
        self.patch(known, "_BACK_FROM_LOW_SPACE_MS", 1_000 * CALM_LIMIT_S)

    def begin(self, *stages: int, nodes: Iterable[int] = (3,)) -> PagedCluster:
        """Return a cluster whose disks have gone through these stages, each of which has paged."""
        self.cluster = PagedCluster()
        for free_bytes in stages:
            self.cluster.fill(free_bytes, nodes)
        self.assertEqual(len(self.new_pages()), len(stages))
        return self.cluster

    def new_pages(self) -> list[str]:
        """Return the titles since the last call. Each ``failure`` must have rung, and nothing else."""
        pager = self.cluster.pager
        pages = pager.rings
        self.assertEqual(pager.failures, pages)
        pager.rings, pager.failures = [], []
        return pages


class ReturnTests(ReturnCase):
    def test_a_disk_that_runs_out_after_a_long_calm_pages_once(self) -> None:
        for before, after, title in (
            ([LOW], LOW, RUNS_OUT),
            ([LOW], FULL, IS_FULL),
            ([LOW, FULL], LOW, RUNS_OUT),
            ([LOW, FULL], FULL, IS_FULL),
        ):
            cluster = self.begin(*before)
            cluster.calm(LONG_CALM_S)
            cluster.fill(after)
            cluster.probe(60, every_s=5)
            self.assertEqual((self.new_pages(), cluster.one().open), ([title], True), (before, after))

    def test_a_full_disk_pages_again_after_a_return_that_was_a_forecast(self) -> None:
        for before in ([LOW], [LOW, FULL]):
            cluster = self.begin(*before)
            cluster.calm(LONG_CALM_S)
            for free_bytes in (LOW, FULL, LOW, FULL):
                cluster.fill(free_bytes)
            self.assertEqual(self.new_pages(), [RUNS_OUT, IS_FULL], before)

    def test_a_disk_that_swings_around_the_limit_pages_only_after_a_long_calm(self) -> None:
        cluster = self.begin(LOW)
        for _ in range(3):
            cluster.calm(CALM_LIMIT_S // 2)
            cluster.fill(LOW)
        self.assertEqual(self.new_pages(), [])
        cluster.calm(LONG_CALM_S)
        cluster.fill(LOW)
        self.assertEqual(self.new_pages(), [RUNS_OUT])

    def test_a_return_that_is_also_a_death_pages_once(self) -> None:
        for before in ([LOW], [LOW, FULL]):
            cluster = self.begin(*before)
            cluster.calm(LONG_CALM_S)
            cluster.kill(3)
            cluster.probe(150, every_s=5)
            self.assertEqual(self.new_pages(), [DIED], before)

    def test_a_return_that_also_stops_writes_pages_once(self) -> None:
        cluster = self.begin(LOW, FULL)
        cluster.calm(LONG_CALM_S)
        cluster.kill(2, 3)
        cluster.probe(150, every_s=5)
        self.assertEqual(self.new_pages(), ["CRITICAL: Nodes 2 and 3 disconnected."])

    def test_the_page_names_the_disk_beside_a_node_that_sends_no_data(self) -> None:
        cluster = self.begin(LOW, nodes=[2, 3])
        cluster.calm(LONG_CALM_S, nodes=[2, 3])
        cluster.close(2, end=SILENT)
        cluster.fill(LOW)
        self.assertEqual(
            self.new_pages(), ["CRITICAL: Node 2 sends no data; the disk of node 3 is running out of space."]
        )

    def test_time_in_a_restart_loop_is_no_calm(self) -> None:
        cluster = self.begin(LOW, FULL)
        cluster.calm(0)
        # These restarts are too quick for a critical finding.
        for _ in range(8):
            cluster.close(3)
            cluster.revive(3)
            cluster.probe(15, every_s=5)
        self.assertEqual((cluster.one().headline.looping_nodes, cluster.one().headline.severity), ((3,), "warning"))
        while cluster.one().headline.looping_nodes:
            cluster.probe(5, every_s=5)
        cluster.fill(LOW)
        self.assertEqual((self.new_pages(), cluster.one().headline.severity), ([], "critical"))

    def test_a_restart_loop_does_not_undo_a_long_calm(self) -> None:
        cluster = self.begin(LOW, FULL)
        cluster.calm(LONG_CALM_S)
        for _ in range(4):
            cluster.close(3)
            cluster.revive(3)
        self.assertEqual((cluster.one().headline.looping_nodes, self.new_pages()), ((3,), []))
        cluster.fill(FULL)
        self.assertEqual(self.new_pages(), [IS_FULL])

    def test_a_further_disk_that_runs_out_pages_a_minute_after_the_first(self) -> None:
        cluster = self.begin(LOW, FULL)
        cluster.calm(LONG_CALM_S)
        cluster.fill(LOW, nodes=[2])
        cluster.fill(LOW)
        self.assertEqual(cluster.one().nodes, (2, 3))
        self.assertEqual(self.new_pages(), ["CRITICAL: The disk of node 2 is running out of space."])
        cluster.probe(30, every_s=5)
        self.assertEqual(self.new_pages(), [RUNS_OUT])
        cluster.fill(FULL)
        self.assertEqual(self.new_pages(), [IS_FULL])

    def test_the_end_closes_the_alerts_of_all_stages(self) -> None:
        cluster = self.begin(LOW, FULL)
        cluster.calm(LONG_CALM_S)
        cluster.fill(FULL)
        self.assertEqual(len(cluster.pager.alerts), 3)
        cluster.fill(ENOUGH)
        cluster.probe(60)
        self.assertEqual(cluster.pager.alerts, [])


class TitleTests(ReturnCase):
    """The disks of nodes 2 and 3 are running out, and node 2 sends no data."""

    def setUp(self) -> None:
        cluster = self.begin(LOW, nodes=[2, 3])
        cluster.close(2, end=SILENT)
        cluster.probe(10)

    def test_it_leaves_out_the_disk_of_the_absent_node(self) -> None:
        self.assertEqual(self.cluster.one().title, "Node 2 sends no data; the disk of node 3 is running out of space.")

    def test_it_names_a_full_disk_only_once(self) -> None:
        self.cluster.fill(FULL)
        self.assertEqual(self.cluster.one().title, "Node 2 sends no data; the disk of node 3 is full.")

    def test_it_has_the_past_tense_for_a_disk_with_space_until_the_finding_closes(self) -> None:
        self.cluster.free_bytes[3] = ENOUGH
        titles = []
        for _ in range(20):
            titles.append(self.cluster.one().title)
            self.cluster.probe(1)
        expected = [
            "Node 2 sends no data; the disk of node 3 is running out of space.",
            "Node 2 sends no data; the disk of node 3 was running out of space.",
            "Node 2 sends no data.",
        ]
        self.assertEqual(list(dict.fromkeys(titles)), expected)


class SilenceTests(ReturnCase):
    def check(self, fail: Callable[[PagedCluster], None], repair: Callable[[PagedCluster], None], title: str) -> None:
        """Check that a return under a silence pages only if it lasts. One that was over does not end the calm."""
        for silence in ({"silenced": Silenced(is_cluster=True)}, {"silenced": Silenced(nodes=frozenset({3}))}):
            for before in ([LOW], [LOW, FULL]):
                cluster = self.begin(*before)
                cluster.calm(LONG_CALM_S)
                cluster.silence = silence
                fail(cluster)
                repair(cluster)
                cluster.silence = {}
                cluster.probe(20)
                cluster.silence = silence
                fail(cluster)
                self.assertEqual(self.new_pages(), [], (silence, before))
                cluster.silence = {}
                cluster.probe(30)
                self.assertEqual(self.new_pages(), [title], (silence, before))

    def test_a_disk_that_runs_out(self) -> None:
        self.check(lambda cluster: cluster.fill(LOW), lambda cluster: cluster.calm(5), RUNS_OUT)

    def test_a_full_disk(self) -> None:
        self.check(lambda cluster: cluster.fill(FULL), lambda cluster: cluster.calm(5), IS_FULL)

    def test_a_death(self) -> None:
        self.check(lambda cluster: cluster.kill(3), lambda cluster: cluster.revive(3), DIED)

    def test_a_return_that_is_over_does_not_page_if_it_has_merged_another_incident(self) -> None:
        cluster = self.begin(LOW)
        cluster.calm(LONG_CALM_S)
        cluster.silence = {"silenced": Silenced(is_cluster=True)}
        cluster.fill(FULL, nodes=[2])
        cluster.fill(FULL)
        cluster.calm(20, nodes=[2, 3])
        cluster.silence = {}
        cluster.probe(20)
        self.assertEqual((cluster.one().nodes, self.new_pages()), ((2, 3), []))
        cluster.fill(LOW)
        self.assertEqual(self.new_pages(), [RUNS_OUT])

    def test_a_silence_for_one_node_of_the_incident_holds_back_only_its_disk(self) -> None:
        cluster = self.begin(LOW, nodes=[2, 3])
        cluster.calm(LONG_CALM_S, nodes=[2, 3])
        cluster.silence = {"silenced": Silenced(nodes=frozenset({3}))}
        cluster.fill(FULL)
        self.assertEqual(self.new_pages(), [])
        cluster.silence = {}
        cluster.probe(2)
        self.assertEqual(self.new_pages(), [IS_FULL])

    def test_another_disk_pages_at_once_beside_a_silenced_death(self) -> None:
        cluster = self.begin(LOW, nodes=[2, 3])
        cluster.calm(LONG_CALM_S, nodes=[2, 3])
        cluster.silence = {"silenced": Silenced(nodes=frozenset({3}))}
        cluster.kill(3)
        cluster.probe(30)
        cluster.fill(LOW, nodes=[2])
        cluster.fill(FULL, nodes=[2])
        expected = ["CRITICAL: The disk of node 2 is running out of space.", "CRITICAL: The disk of node 2 is full."]
        self.assertEqual(self.new_pages(), expected)

    def test_a_problem_that_has_lasted_throughout_a_silence_is_no_return(self) -> None:
        cluster = self.begin(LOW)
        cluster.silence = {"silenced": Silenced(is_cluster=True)}
        cluster.probe(LONG_CALM_S, every_s=5)
        cluster.silence = {}
        cluster.probe(20)
        self.assertEqual(self.new_pages(), [])


class RestartTests(ReturnCase):
    def test_the_calm_survives_a_restart(self) -> None:
        cluster = self.begin(LOW)
        cluster.calm(LONG_CALM_S // 2)
        cluster.restart_daemon(has_log=True, after_s=1)
        cluster.start_notifier()
        cluster.reconnect(*cluster.nodes)
        cluster.probe(LONG_CALM_S // 2, every_s=5)
        cluster.fill(LOW)
        cluster.start_notifier()
        cluster.probe(20)
        self.assertEqual(self.new_pages(), [RUNS_OUT])


def version(*problems: Outline) -> Incident:
    """Return a critical incident of node 2, in which a warning and these critical problems last."""
    severity = "critical" if problems else "warning"
    return replace(opened("x"), headline=Headline(severity=severity, problems=problems))


CALM = version()
HARMED = version(Outline(LOW_SPACE, node=2, severity="critical", from_ms=0))
START_S = 1_000


class ClockTests(SynchronousTestCase):
    """Single ticks with given versions of an incident. Times are seconds since the start."""

    def start(self, at_s: float, *incidents: Incident, stored: bytes = b"", severity: str = "critical") -> None:
        self.schedule = Schedule(Settings(severity=severity), [PAGER], stored, incidents, START_S + at_s)
        if not stored:
            self.pager = Pager()

    def tick(self, at_s: float, incident: Incident, **situation: Any) -> int:
        """Return how often the pager has rung so far."""
        self.schedule.observe(incident)
        self.schedule.advance(START_S + at_s, Situation(**situation))
        self.pager.receive(self.schedule)
        return len(self.pager.rings)

    def rings_after(self, calm_s: float, calm: Incident = CALM, critical: Incident = HARMED) -> int:
        self.start(0)
        self.tick(0, critical)
        self.tick(10, calm)
        return self.tick(10 + calm_s, critical)

    def test_the_calm_must_last_for_10_minutes(self) -> None:
        self.assertEqual((self.rings_after(599.5), self.rings_after(600.5)), (1, 2))

    def test_a_possible_loss_of_data_on_a_silenced_node_pages_once(self) -> None:
        losing = replace(CALM, impact=replace(CALM.impact, may_have_lost_data=True))
        self.rings_after(0, critical=CALM)
        self.assertEqual(self.tick(700, losing, silenced=Silenced(nodes=frozenset({2}))), 2)
        self.assertEqual(self.tick(800, losing), 2)

    def test_a_daemon_that_takes_over_does_not_take_an_old_version_for_a_return(self) -> None:
        self.start(0)
        self.tick(0, HARMED)
        self.tick(10, CALM)
        self.start(700, HARMED, stored=record_of(self.schedule))
        self.assertEqual(self.tick(700, HARMED, log_ms=(START_S + 5) * 1_000), 1)
        self.assertEqual(self.tick(701, CALM, log_ms=(START_S + 701) * 1_000), 1)
        self.assertEqual(self.tick(702, HARMED, log_ms=(START_S + 702) * 1_000), 2)
