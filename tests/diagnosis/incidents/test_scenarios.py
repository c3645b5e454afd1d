"""The incidents in each simulated scenario are the faults that the simulation has caused, and no others.

The subjects and times of the faults are computed from a second simulation of the same scenario, without a daemon.
The simulations with a daemon are those of ``tests/diagnosis/findings/test_scenarios.py``, which tests their findings.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace

from twisted.trial.unittest import SynchronousTestCase

from tests.support.sim.daemon import SEED, Simulation
from tests.support.sim.event_record import Entry
from tests.support.sim.incidents import START_MS, Run, run
from tests.support.sim.stories import STORIES, Story, Subject
from vizd.diagnosis.incidents.incident import Summary
from vizd.sim.cluster import SimulatedCluster
from vizd.util.time_units import duration_text

FindStart = Callable[[Story, Subject], float]
"""Finds in the events of a scenario when its fault started, in seconds."""

SLOW_DISK_S = 30
"""At this time, the disk in the scenario ``slow-disk`` is slow."""


def _is_about(entry: Entry, subject: Subject) -> bool:
    """Return whether an event is about a shard, an engine or a level of an engine."""
    if "node" not in subject:
        return bool(entry.event.shard.shard == subject["shard"])
    if "level" in subject and entry.event.compaction.level != subject["level"]:
        return False
    return (entry.node, entry.event.owner_shard) == (subject["node"], subject["shard"])


def _first_of(kind: str) -> FindStart:
    """Return the function that finds when the subject first had an event of a kind."""
    return lambda story, subject: next(entry.at_s for entry in story.record.of(kind) if _is_about(entry, subject))


def _first_high_pressure(story: Story, subject: Subject) -> float:
    """Return when the write pressure of the engine was first high after writes had stalled."""
    has_stalled = False
    for entry in story.record.of("Lsm"):
        if not _is_about(entry, subject):
            continue
        if entry.kind == "Lsm.L0Stall":
            has_stalled = True
        elif has_stalled and entry.event.lsm.write_pressure_update.high:
            return entry.at_s
    raise AssertionError("the pressure is never high after a stall")


def _first_failed_compaction(story: Story, subject: Subject) -> float:
    """Return when the first compaction of the level started that did not finish."""
    started_s: float | None = None
    for entry in story.record.of("Compaction"):
        if not _is_about(entry, subject):
            continue
        if entry.kind == "Compaction.Start":
            if started_s is not None:
                return started_s
            started_s = entry.at_s
        elif entry.kind == "Compaction.Finish":
            started_s = None
    raise AssertionError("each compaction finishes")


def _last_compaction(story: Story, subject: Subject) -> float:
    """Return when the last compaction of the level started within 10 minutes."""
    starts = story.record.of("Compaction.Start", until_s=600)
    return max(entry.at_s for entry in starts if _is_about(entry, subject))


def _first_slow_second(story: Story, subject: Subject) -> float:
    """Return the end of the second since which 1% of the fsyncs of the node always take longer than 100 ms."""
    # The percentiles of the daemon can be wrong by 1/16.
    limit_ms = 100 * 17 / 16
    cluster = SimulatedCluster(5, 24, story.rate, SEED, START_MS, story.scenario)
    last_fast_s = 0
    for second in range(1, SLOW_DISK_S + 1):
        events = cluster.advance(START_MS + 1_000 * second)
        node_events = [event for node, event in events if node == subject["node"]]
        longest_ms = sorted((event.wal.fsync.ms for event in node_events if event.HasField("wal")), reverse=True)
        p99_ms = longest_ms[len(longest_ms) // 100]
        if p99_ms <= limit_ms:
            last_fast_s = second
    return last_fast_s + 1


@dataclass(frozen=True, kw_only=True)
class Expected:
    """The first incident of a scenario, while its fault lasts. All times are seconds after the start of the scenario.

    :ivar cause: the rule. Its story in ``tests/support/sim/stories.py`` computes the subject, and says how the scenario
        is simulated.
    :ivar at_s: when the incident is checked.
    :ivar title: with ``{node}`` and ``{shard}`` for the subject.
    :ivar rest: how its second sentence starts.
    :ivar effect: how one of its effects starts.
    :ivar fault_s: when the fault starts, or a function that finds this in the events.
    :ivar from_s: when the incident starts, if the events can't show ``fault_s``.
    :ivar named_after_s: the summary names the fault within this time after ``fault_s``.
    :ivar named: how the summary names the subject, if not by its node or shard.
    """

    cause: str
    at_s: int
    title: str
    rest: str = ""
    effect: str = ""
    fault_s: float | FindStart = 5
    from_s: float | None = None
    named_after_s: float = 5
    named: str = ""

    def subject_text(self, subject: Subject) -> str:
        """Return how the summary names the subject."""
        if self.named:
            return self.named
        if "node" in subject:
            return f"node {subject['node']}"
        return f"shard {subject['shard']}"


EXPECTED: Mapping[str, Expected] = {
    "node-crash": Expected(
        cause="node-dead",
        at_s=12,
        title="Node {node} died.",
        rest="Its 5 shards have new leaders.",
        effect="14 shards have 2 of 3 replicas.",
    ),
    "node-freeze": Expected(
        cause="node-dead",
        at_s=14,
        title="Node {node} does not answer.",
        rest="It is down, frozen or cut off. Its 5 shards have new",
    ),
    "flapping": Expected(
        cause="swim-flapping", at_s=32, title="Node {node} is flapping.", rest="It was suspected 4 times in 2"
    ),
    # The first election of the shard is one of those that are counted.
    "election-storm": Expected(
        cause="election-storm",
        at_s=10,
        title="Shard {shard} has had repeated elections.",
        rest="Its last 6 elections were within ",
        from_s=0,
    ),
    "split-vote": Expected(
        cause="shard-without-leader",
        at_s=10,
        title="Shard {shard} has no leader.",
        rest="It takes no writes.",
        effect="1 shard has no leader and takes no writes",
    ),
    "split-brain": Expected(
        cause="two-leaders",
        at_s=10,
        title="Shard {shard} has elected two leaders: nodes 1 and 3.",
        rest="Writes may be lost.",
    ),
    "old-term": Expected(
        cause="term-back", at_s=10, title="Shard {shard} went back to an older term.", rest="Writes may be lost."
    ),
    "torn-move": Expected(
        cause="cutover-without-snapshot",
        at_s=16,
        title="Shard {shard} moved before its snapshot was done.",
        fault_s=_first_of("Shard.Cutover"),
    ),
    "compaction-backlog": Expected(
        cause="write-pressure",
        at_s=50,
        title="Shards 5, 13 and 23 on node {node} get more writes than they can store.",
        effect="Writes to shards 5, 13 and 23 on node {node} wait.",
        fault_s=_first_high_pressure,
        named_after_s=40,
    ),
    "l0-stall": Expected(
        cause="stall-without-compaction",
        at_s=20,
        title="Shard {shard} on node {node} has stopped taking writes.",
        rest="No compaction runs.",
        effect="Writes to shard {shard} on node {node} wait.",
        fault_s=_first_of("Lsm.L0Stall"),
    ),
    "stuck-compaction": Expected(
        cause="compaction-unfinished",
        at_s=610,
        title="A compaction on node {node} reports no progress.",
        fault_s=_last_compaction,
        named_after_s=610,
    ),
    "failing-compaction": Expected(
        cause="compaction-failing",
        at_s=40,
        title="Compactions on node {node} fail.",
        fault_s=_first_failed_compaction,
        named_after_s=40,
    ),
    "slow-disk": Expected(
        cause="fsync-slow",
        at_s=SLOW_DISK_S,
        title="fsync is slow on node {node}.",
        effect="Writes to shards ",
        fault_s=_first_slow_second,
    ),
    "hung-disk": Expected(
        cause="fsync-stopped",
        at_s=16,
        title="Fsyncs have stopped on node {node}.",
        rest="Its disk may hang",
        named_after_s=8,
    ),
    # The daemon notices after 5 s that a node is silent whose stream stays open.
    "silent-node": Expected(
        cause="node-silent", at_s=16, title="Node {node} sends no data.", rest="It may still work.", named_after_s=6
    ),
    # The daemon learns of the loss when the node sends again.
    "lossy-node": Expected(
        cause="node-lossy",
        at_s=10,
        title="Some events of node {node} were lost.",
        rest="Findings for this period may be incomplete.",
        from_s=9,
    ),
    # For 10 s, a second process of the same name may be a restart.
    "twin": Expected(
        cause="two-processes", at_s=20, title="Two processes publish as node {node}.", from_s=15, named_after_s=11
    ),
    "clock-skew": Expected(
        cause="clock-skew", at_s=12, title="The clock of node {node} is 3 s behind.", named_after_s=6
    ),
    "late-daemon": Expected(
        cause="daemon-late", at_s=12, title="The daemon reads the events of the nodes 3 s late.", named="the daemon"
    ),
}
"""By scenario. The other scenarios are in the tests below."""


class ScenarioTests(SynchronousTestCase):
    """One test for each scenario in the table."""

    def check(self, scenario: str) -> None:
        expected = EXPECTED[scenario]
        story = replace(STORIES[expected.cause], scenario=scenario)
        assert story.subject is not None
        assert story.seconds is not None
        subject = story.subject(story)
        fault_s = expected.fault_s(story, subject) if callable(expected.fault_s) else expected.fault_s
        from_s = fault_s if expected.from_s is None else expected.from_s
        simulated = run(scenario, story.seconds, story.rate, story.tick_ms)

        [incident] = simulated.incidents_after_s[expected.at_s - 1]
        self.assertEqual((incident.title, incident.cause), (expected.title.format(**subject), expected.cause))
        self.assertTrue(incident.rest.startswith(expected.rest), incident.rest)
        self.assertLess(abs(incident.from_ms - START_MS - 1_000 * from_s), 1_000)
        self.assertTrue(incident.open)
        if expected.effect:
            effects = [effect.text for effect in incident.effects]
            self.assertTrue(any(text.startswith(expected.effect.format(**subject)) for text in effects), effects)
        self.check_summaries(simulated, expected, subject, fault_s)

    def check_summaries(self, simulated: Run, expected: Expected, subject: Subject, fault_s: float) -> None:
        """Check that the summary names the subject and the duration in time, and nothing before the fault started."""
        # The daemon needs up to two windows to notice that the time has passed.
        named_s = fault_s + expected.named_after_s + 0.2
        for second, summary in enumerate(simulated.summaries[: expected.at_s], 1):
            text = f"{summary.title} {summary.rest} {summary.also}"
            if second < fault_s:
                self.assertEqual((summary.severity, summary.title[:18]), (None, "All 5 nodes are up"))
            elif second >= named_s:
                self.assertIn(expected.subject_text(subject), text.lower(), f"after {second} s")
                self.assertRegex(summary.also, r"\d+ (s|min)( \d+ s)? ago", f"after {second} s")
            if summary.title.startswith("All 5"):
                self.assertEqual(simulated.open_findings[second - 1], 0, f"after {second} s")


def _test_of(scenario: str) -> Callable[[ScenarioTests], None]:
    return lambda self: self.check(scenario)


for _scenario in EXPECTED:
    setattr(ScenarioTests, f"test_{_scenario.replace('-', '_')}", _test_of(_scenario))


def _lively() -> Run:
    return run("lively", seconds=720, rate=100, tick_ms=500, seed=5)


class OtherScenarioTests(SynchronousTestCase):
    def check_healthy(self, simulated: Run) -> None:
        self.assertEqual(simulated.told, [])
        self.assertEqual({summary.severity for summary in simulated.summaries}, {None})
        self.assertEqual({summary.title[:18] for summary in simulated.summaries}, {"All 5 nodes are up"})

    def test_healthy(self) -> None:
        self.check_healthy(run("healthy", 100, 50, 200))
        self.check_healthy(run("healthy", 60, 50, 200, as_of_today=True))

    def test_shard_move(self) -> None:
        simulated = run("shard-move", 60)
        self.check_healthy(simulated)
        moved = [
            window for window in simulated.windows if any(str(facet.kind) == "Shard.Cutover" for facet in window.facets)
        ]
        self.assertGreater(len(moved), 3)

    def test_lively(self) -> None:
        causes = {incident.cause for incident in _lively().incidents.between(None, None)}
        self.assertEqual(causes, {"node-suspected", "node-dead"})

    def test_a_death_that_joins_an_older_incident_has_its_duration_and_the_steps_are_in_order(self) -> None:
        simulated = _lively()
        has_joined = False
        for incident in simulated.incidents.between(None, None):
            times_ms = [step.at_ms for step in incident.steps]
            self.assertEqual(times_ms, sorted(times_ms), incident.title)
            if incident.title.endswith(" died.") and "disconnected" not in incident.steps[0].text:
                has_joined = True
        self.assertTrue(has_joined, "no death has joined an older incident; choose another seed")

        seconds = zip(simulated.summaries, simulated.down_after_s, simulated.incidents_after_s, strict=True)
        for second, (summary, down_nodes, incidents) in enumerate(seconds, start=1):
            deaths = [incident for incident in incidents if incident.title.endswith(" died.")]
            if deaths:
                end_ms = deaths[0].headline.ended_ms or START_MS + 1_000 * second
                self.check_death(summary, down_nodes, lasted_s=(end_ms - deaths[0].from_ms) // 1_000)

    def check_death(self, summary: Summary, down_nodes: set[int], lasted_s: int) -> None:
        """Check what a summary says about a death that lasts or has just ended, if it names one."""
        ongoing = re.fullmatch(r"Node (\d) died\.", summary.title)
        if ongoing:
            self.assertEqual(summary.severity, "critical")
            # The node may run again, and not have connected yet.
            self.assertIn(down_nodes, ({int(ongoing[1])}, set()))
            self.assertIn(f"began {duration_text(1_000 * lasted_s)} ago", summary.also)
        if re.match(r"Last incident [0-3] s ago: node \d died\. It lasted", summary.also):
            self.assertIn(f"It lasted {duration_text(1_000 * lasted_s)}.", summary.also)

    def test_nodes_that_are_suspected_one_after_another_are_no_partition(self) -> None:
        simulation = Simulation("healthy", 50, tick_ms=250)
        for node in (1, 5):
            simulation.run(10).cluster.parts.membership.suspect_temporarily(node)
        [incident] = simulation.run(10).end().incidents.between(None, None)
        links = "Nodes 2, 3 and 4 could not reach nodes 1 and 5; node 5 could not reach node 1."
        self.assertEqual((incident.title, incident.sides), (links, ()))

    def test_a_crash_and_a_planned_restart_are_no_rolling_restart(self) -> None:
        simulation = Simulation("healthy", 50, tick_ms=250)
        simulation.run(5).cluster.parts.membership.crash(2, 12_000)
        simulation.run(20).cluster.parts.membership.leave(5)
        [incident] = simulation.run(15).end().incidents.between(None, None)
        self.assertEqual(incident.title, "Node 2 died; node 5 left.")

    def test_a_death_leads_the_summary_while_another_node_is_flapping(self) -> None:
        simulation = Simulation("flapping", 50, tick_ms=250).run(90)
        [flapping] = simulation.insight.open_findings()
        node = flapping.subject["node"] % 5 + 1
        simulation.cluster.parts.membership.crash(node, 20_000)
        summary = simulation.run(10).end().incidents.summary()
        self.assertEqual((summary.severity, summary.title), ("critical", f"Node {node} died."))
        self.assertIn(f"Also: node {flapping.subject['node']} is flapping.", summary.also)

    def test_an_ended_split_brain_still_says_that_writes_may_be_lost(self) -> None:
        simulated = run("split-brain", 55, 50, 250)
        incident = simulated.one()
        self.assertEqual((incident.open, incident.rest), (False, "Writes may be lost."))
        self.assertTrue(incident.impact.may_have_lost_data)
        for summary in simulated.summaries[5:]:
            self.assertIn("Writes may be lost.", f"{summary.rest} {summary.also}")

    def test_lost_majority(self) -> None:
        simulated = run("lost-majority", 30)
        during = simulated.summaries[19]
        incident = simulated.one()
        self.assertEqual((during.title, during.rest), ("Nodes 2 and 3 died.", "10 shards take no writes."))
        self.assertEqual((incident.severity, incident.cause, incident.impact.shards), ("critical", "node-dead", 10))
        self.assertApproximates(incident.impact.no_writes_ms, 20_000, 2_000)
        self.assertIsNone(simulated.summaries[-1].severity)

    def test_partition(self) -> None:
        simulated = run("partition", 60)
        opened_s, _, _ = simulated.told[0]
        self.assertLess(opened_s, 7)
        during = simulated.summaries[9]
        minority, majority = simulated.sides_after_s[9]
        smaller = "nodes {} and {}".format(*minority)
        larger = "nodes {}, {} and {}".format(*majority)
        self.assertEqual(during.title, f"The cluster is partitioned: {smaller} can't reach {larger}.")
        self.assertEqual((during.also, during.nodes), ("The problem began 4 s ago.", {"total": 5, "up": 5}))
        self.assertEqual({summary.severity for summary in simulated.summaries[6:19]}, {"warning"})
        incident = simulated.one()
        self.assertEqual(incident.title, f"The cluster was partitioned: {smaller} could not reach {larger}.")
        self.assertEqual((incident.cause, incident.impact.shards), ("node-suspected", 0))
        self.assertEqual(incident.sides, (minority, majority))
        self.assertLess(abs(incident.from_ms - START_MS - 5_000), 1_000)
        self.assertLess(abs((incident.to_ms or 0) - START_MS - 20_000), 1_000)
        earlier = simulated.incidents.at(START_MS + 10_000)[0]
        self.assertEqual(earlier.title, during.title)
        for at_ms in range(START_MS + 370, START_MS + 60_000, 370):
            self.assertEqual(bool(simulated.incidents.at(at_ms)), at_ms >= incident.from_ms)
            summary = simulated.incidents.summary(at_ms)
            is_partitioned = incident.from_ms <= at_ms < (incident.to_ms or 0)
            self.assertEqual(summary.title.startswith("All 5 nodes are up"), not is_partitioned, at_ms - START_MS)
        led = [len(effect.shards) for effect in earlier.effects]
        self.assertEqual((len(led), sum(led)), (2, 24))

    def test_a_partition_that_has_occurred_often_is_still_named_as_one(self) -> None:
        summaries = run("partition", 252, 20, 500).summaries
        self.assertRegex(summaries[230].title, "are flapping")
        self.assertEqual({summary.title.split(":")[0] for summary in summaries[9::60]}, {"The cluster is partitioned"})

    # With the events that real nodes send today.

    def test_no_leader(self) -> None:
        simulated = run("no-leader", 30, 50, 200, as_of_today=True)
        incident = simulated.one()
        self.assertEqual((incident.severity, incident.cause, incident.open), ("critical", "shard-without-leader", True))
        self.assertRegex(simulated.summaries[-1].title, r"[Ss]hards .*have no leader\.")
        self.assertEqual({summary.shards["with_writes"] for summary in simulated.summaries}, {0})

    def test_rolling_restart(self) -> None:
        simulated = run("rolling-restart", 60, 50, as_of_today=True)
        self.assertEqual(simulated.told, [], "no node is away for more than 2 s")

    def test_busy_machine(self) -> None:
        simulated = run("busy-machine", 30, as_of_today=True)
        self.assertRegex(simulated.one().title, r"Shards \d+ and \d+ probably take no writes\.")
        self.assertIn("Check the CPU load of the replicas", simulated.one().advice[0].text)

    def test_memory_stall(self) -> None:
        simulated = run("memory-stall", 12, as_of_today=True)
        incident = simulated.one()
        self.assertRegex(incident.title, r"Shard \d+ on node \d has stopped taking writes\.")
        self.assertEqual(incident.rest, "No flush runs.")
