"""The incidents in each simulated scenario are the faults that the simulation has caused, and no others.

The subjects and times of the faults are computed from a second simulation of the same scenario, without a daemon.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace

from twisted.trial.unittest import SynchronousTestCase

from tests.support.sim.daemon import SEED, Simulation
from tests.support.sim.event_record import Entry
from tests.support.sim.incidents import START_MS, Run, run
from tests.support.sim.stories import STORIES, Story, Subject
from vizd.sim.cluster import SimulatedCluster

Begin = Callable[[Story, Subject], float]


def _first_of(kind: str) -> Begin:
    """Return the function that finds when the subject first had an event of a kind."""

    def is_about(entry: Entry, subject: Subject) -> bool:
        if "node" not in subject:
            return bool(entry.event.shard.shard == subject["shard"])
        return (entry.node, entry.event.owner_shard) == (subject["node"], subject["shard"])

    return lambda story, subject: next(entry.at_s for entry in story.record.of(kind) if is_about(entry, subject))


def _first_high_pressure(story: Story, subject: Subject) -> float:
    """Return when the write pressure of the engine was first high after writes had stalled."""
    has_stalled = False
    for entry in story.record.of("Lsm"):
        if (entry.node, entry.event.owner_shard) == (subject["node"], subject["shard"]):
            has_stalled |= entry.kind == "Lsm.L0Stall"
            if has_stalled and entry.event.lsm.write_pressure_update.high:
                return entry.at_s
    raise AssertionError("none")


def _first_failed_compaction(story: Story, subject: Subject) -> float:
    """Return when the first compaction of the level started that did not finish."""
    started_s: float | None = None
    for entry in story.record.of("Compaction"):
        place = {"node": entry.node, "shard": entry.event.owner_shard, "level": entry.event.compaction.level}
        if place == subject and entry.kind == "Compaction.Start":
            if started_s is not None:
                return started_s
            started_s = entry.at_s
        elif place == subject and entry.kind == "Compaction.Finish":
            started_s = None
    raise AssertionError("none")


def _last_compaction(story: Story, subject: Subject) -> float:
    """Return when the last compaction of the level started within 10 minutes."""
    starts = story.record.of("Compaction.Start", until_s=600)
    return max(
        entry.at_s
        for entry in starts
        if (entry.node, entry.event.owner_shard, entry.event.compaction.level) == tuple(subject.values())
    )


def _first_slow_second(story: Story, subject: Subject) -> float:
    """Return the end of the second since which 1% of the fsyncs of the node always take longer than 100 ms.

    The percentiles of the daemon can be wrong by 1/16.
    """
    cluster = SimulatedCluster(5, 24, story.rate, SEED, START_MS, story.scenario)
    began_s = 0
    for second in range(story.seconds or 0):
        events = cluster.advance(START_MS + 1_000 * (second + 1))
        times_ms = sorted(
            each.wal.fsync.ms for node, each in events if node == subject["node"] and each.HasField("wal")
        )
        if times_ms[-1 - len(times_ms) // 100] <= 100 * 17 / 16:
            began_s = second + 1
    return began_s + 1


@dataclass(frozen=True)
class Expected:
    """The first incident of a scenario, while its fault lasts.

    :ivar cause: the rule; its story in ``tests/support/sim/stories.py`` computes the subject.
    :ivar title: with ``{node}`` and ``{shard}`` for the subject.
    :ivar began_s: when the fault began, in seconds after the start, or a function that finds it in the events.
    :ivar seconds: how long the scenario is simulated.
    :ivar named_after_s: the summary names the fault within this time.
    :ivar effect: the beginning of one of the effects.
    :ivar lasts_s: after this time the events show the subject; at least ``seconds``.
    :ivar from_s: when the incident begins, if the events can't show ``began_s``.
    :ivar named: how the summary names the subject, if not by its node or shard.
    """

    cause: str
    title: str
    began_s: float | Begin
    seconds: int
    rest: str = ""
    effect: str = ""
    named_after_s: float = 5
    rate: int = 100
    tick_ms: int = 100
    lasts_s: int = 20
    from_s: float | None = None
    named: str = ""


EXPECTED: Mapping[str, Expected] = {
    "node-crash": Expected(
        "node-dead", "Node {node} died.", 5, 12, "Its 5 shards have new leaders.", "14 shards have 2 of 3 replicas."
    ),
    "node-freeze": Expected(
        "node-dead", "Node {node} does not answer.", 5, 14, "It is down, frozen or cut off. Its 5 shards have new"
    ),
    "flapping": Expected("swim-flapping", "Node {node} is flapping.", 5, 32, "It was suspected 4 times in 2"),
    # The first election of the shard is one of those that are counted.
    "election-storm": Expected(
        "election-storm", "Shard {shard} has had repeated elections.", 5, 10, "There were 6 elections in ", from_s=0
    ),
    "split-vote": Expected(
        "shard-without-leader", "Shard {shard} has no leader.", 5, 10, "It takes no writes.",
        "1 shard has no leader and takes no writes",
    ),
    "split-brain": Expected(
        "two-leaders", "Shard {shard} has elected two leaders: nodes 1 and 3.", 5, 10, "Writes may be lost."
    ),
    "old-term": Expected("term-back", "Shard {shard} went back to an older term.", 5, 10, "Writes may be lost."),
    "torn-move": Expected(
        "cutover-without-snapshot", "Shard {shard} moved before its snapshot was done.", _first_of("Shard.Cutover"), 16
    ),
    "compaction-backlog": Expected(
        "write-pressure", "Shards 5, 13 and 23 on node {node} get more writes than they can store.",
        _first_high_pressure, 50, effect="Writes to shards 5, 13 and 23 on node {node} wait.", named_after_s=40,
    ),
    "l0-stall": Expected(
        "stall-without-compaction", "Shard {shard} on node {node} has stopped taking writes.", _first_of("Lsm.L0Stall"),
        20, "No compaction runs.", "Writes to shard {shard} on node {node} wait.",
    ),
    "stuck-compaction": Expected(
        "compaction-unfinished", "A compaction on node {node} reports no progress.", _last_compaction, 610,
        named_after_s=610, rate=20, tick_ms=1_000, lasts_s=680,
    ),
    "failing-compaction": Expected(
        "compaction-failing", "Compactions on node {node} fail.", _first_failed_compaction, 40,
        named_after_s=40, rate=50, tick_ms=200,
    ),
    "slow-disk": Expected(
        "fsync-slow", "fsync is slow on node {node}.", _first_slow_second, 30, effect="Writes to shards ", rate=500
    ),
    "hung-disk": Expected(
        "fsync-stopped", "Fsyncs have stopped on node {node}.", 5, 16, "Its disk may hang", named_after_s=8
    ),
    # The daemon notices after 5 s that a node is silent whose stream stays open.
    "silent-node": Expected(
        "node-silent", "Node {node} sends no data.", 5, 16, "It may still work.", named_after_s=6
    ),
    # The daemon learns of the loss when the node sends again.
    "lossy-node": Expected(
        "node-lossy", "Some events of node {node} were lost.", 5, 10, "Findings for this period may be incomplete.",
        rate=500, from_s=9,
    ),
    "twin": Expected("two-processes", "Two processes publish as node {node}.", 5, 10),
    "clock-skew": Expected("clock-skew", "The clock of node {node} is 3 s behind.", 5, 12, named_after_s=6),
    "late-daemon": Expected(
        "daemon-late", "The daemon reads the events of the nodes 3 s late.", 5, 12, named="the daemon"
    ),
}  # fmt: skip
"""By scenario. The other scenarios are in the tests below."""


class ScenarioTests(SynchronousTestCase):
    """One test for each scenario in the table."""

    def check(self, scenario: str) -> None:
        expected = EXPECTED[scenario]
        story = replace(
            STORIES[expected.cause],
            scenario=scenario,
            rate=expected.rate,
            seconds=max(expected.lasts_s, expected.seconds),
        )
        assert story.subject is not None
        subject = story.subject(story)
        began_s = expected.began_s if isinstance(expected.began_s, int) else expected.began_s(story, subject)
        simulated = run(scenario, expected.seconds, expected.rate, expected.tick_ms)
        incident = simulated.one()
        self.assertEqual((incident.title, incident.cause), (expected.title.format(**subject), expected.cause))
        self.assertTrue(incident.rest.startswith(expected.rest), incident.rest)
        from_s = began_s if expected.from_s is None else expected.from_s
        self.assertLess(abs(incident.from_ms - START_MS - 1_000 * from_s), 1_000)
        self.assertTrue(incident.open)
        effects = [effect.text for effect in incident.effects]
        self.assertTrue(any(each.startswith(expected.effect.format(**subject)) for each in [*effects, ""]), effects)
        what = expected.named or (f"node {subject['node']}" if "node" in subject else f"shard {subject['shard']}")
        self.check_summaries(simulated, what, began_s, began_s + expected.named_after_s)

    def check_summaries(self, simulated: Run, what: str, began_s: float, named_s: float) -> None:
        """Check that the summary names the subject and the duration in time, and nothing before the fault began."""
        for second, summary in enumerate(simulated.summaries, 1):
            text = f"{summary.title} {summary.rest} {summary.also}"
            if second < began_s:
                self.assertEqual((summary.severity, summary.title[:18]), (None, "All 5 nodes are up"))
            elif second >= named_s + 0.2:  # The windows in which it is noticed.
                self.assertIn(what, text.lower(), f"after {second} s")
                self.assertRegex(summary.also, r"\d+ (s|min)( \d+ s)? ago", f"after {second} s")
            if summary.title.startswith("All 5"):
                self.assertEqual(simulated.open_findings[second - 1], 0, f"after {second} s")


def _test_of(scenario: str) -> Callable[[ScenarioTests], None]:
    return lambda self: self.check(scenario)


for _scenario in EXPECTED:
    setattr(ScenarioTests, f"test_{_scenario.replace('-', '_')}", _test_of(_scenario))


def _lively() -> Run:
    return run("lively", 720, 100, 500, seed=5)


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
            window for window in simulated.windows if any(str(each.kind) == "Shard.Cutover" for each in window.facets)
        ]
        self.assertGreater(len(moved), 3)

    def test_lively(self) -> None:
        causes = {incident.cause for incident in _lively().incidents.between(None, None)}
        self.assertEqual(causes, {"node-suspected", "node-dead"})

    def test_a_death_that_joins_an_older_incident_has_its_own_duration_and_the_steps_are_in_order(self) -> None:
        simulated = _lively()
        joined = 0
        for incident in simulated.incidents.between(None, None):
            times_ms = [step.at_ms for step in incident.steps]
            self.assertEqual(times_ms, sorted(times_ms), incident.title)
            joined += incident.title.endswith(" died.") and "disconnected" not in incident.steps[0].text
        self.assertGreater(joined, 0, "no death has joined an older incident; choose another seed")
        down_s = lasted_s = 0
        for summary, down in zip(simulated.summaries, simulated.down_after_s, strict=True):
            down_s, lasted_s = (down_s + 1, down_s + 1) if down else (0, lasted_s)
            if found := re.fullmatch(r"Node (\d) died\.", summary.title):
                self.assertEqual(({int(found[1])}, summary.severity), (down or {int(found[1])}, "critical"))
                self.assertApproximates(int(re.findall(r"began (\d+) s ago", summary.also)[0]), lasted_s, 2)
            if found := re.match(r"Last incident [0-3] s ago: node \d died\. It lasted (\d+) s", summary.also):
                self.assertApproximates(int(found[1]), lasted_s, 2)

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
        during, incident = simulated.summaries[19], simulated.one()
        self.assertEqual((during.title, during.rest), ("Nodes 2 and 3 died.", "10 shards take no writes."))
        self.assertEqual((incident.severity, incident.cause, incident.impact.shards), ("critical", "node-dead", 10))
        self.assertApproximates(incident.impact.no_writes_ms, 20_000, 2_000)
        self.assertIsNone(simulated.summaries[-1].severity)

    def test_partition(self) -> None:
        simulated = run("partition", 60)
        [(opened_s, _, _), *_] = simulated.told
        self.assertLess(opened_s, 7)
        during = simulated.summaries[9]
        minority, majority = simulated.sides_after_s[9]
        texts = [f"nodes {', '.join(map(str, side[:-1]))} and {side[-1]}" for side in (minority, majority)]
        self.assertEqual(during.title, f"The cluster is partitioned: {texts[0]} can't reach {texts[1]}.")
        self.assertEqual((during.also, during.nodes), ("The problem began 4 s ago.", {"total": 5, "up": 5}))
        self.assertEqual({summary.severity for summary in simulated.summaries[6:19]}, {"warning"})
        incident = simulated.one()
        self.assertEqual(incident.title, f"The cluster was partitioned: {texts[0]} could not reach {texts[1]}.")
        self.assertEqual((incident.cause, incident.impact.shards), ("node-suspected", 0))
        self.assertEqual(incident.sides, (minority, majority))
        self.assertLess(abs(incident.from_ms - START_MS - 5_000), 1_000)
        self.assertLess(abs((incident.to_ms or 0) - START_MS - 20_000), 1_000)
        earlier = simulated.incidents.at(START_MS + 10_000)[0]
        self.assertEqual(earlier.title, during.title)
        for at_ms in range(START_MS + 370, START_MS + 60_000, 370):
            incidents, summary = simulated.incidents.at(at_ms), simulated.incidents.summary(at_ms)
            self.assertEqual(bool(incidents), at_ms >= incident.from_ms)
            is_cut = incident.from_ms <= at_ms < (incident.to_ms or 0)
            self.assertEqual(summary.title.startswith("All 5 nodes are up"), not is_cut, at_ms - START_MS)
        led = [len(effect.shards) for effect in earlier.effects]
        self.assertEqual((len(led), sum(led)), (2, 24))

    def test_a_partition_that_has_occurred_often_is_still_named_as_one(self) -> None:
        summaries = run("partition", 252, 20, 500).summaries
        self.assertRegex(summaries[230].title, "are flapping")
        self.assertEqual({each.title.split(":")[0] for each in summaries[9::60]}, {"The cluster is partitioned"})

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
        self.assertRegex(simulated.one().title, r"Shards \d+ and \d+ have had repeated elections\.")

    def test_memory_stall(self) -> None:
        simulated = run("memory-stall", 12, as_of_today=True)
        incident = simulated.one()
        self.assertRegex(incident.title, r"Shard \d+ on node \d has stopped taking writes\.")
        self.assertEqual(incident.rest, "No flush runs.")
