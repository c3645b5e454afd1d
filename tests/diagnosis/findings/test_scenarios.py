"""Each rule is tested with a simulated cluster that has its problem, and with two healthy clusters.

The *story* of a rule says which scenario shows its problem, and what the finding must look like. With ``as_of_today``,
the simulated nodes send only what real nodes send already.
"""

from collections.abc import Callable
from functools import cache

from twisted.trial.unittest import TestCase

from tests.support.events.kinds import EMITTED
from tests.support.search import SEARCH
from tests.support.sim.daemon import Simulation
from tests.support.sim.incidents import run
from tests.support.sim.stories import STORIES, Evidence, Story, story_of
from vizd.diagnosis.findings.finding import Finding
from vizd.diagnosis.findings.rules import RULES
from vizd.sim.scenarios import SCENARIOS

HEALTHY_S = 3_600 if SEARCH > 1 else 1_200
"""For how many simulated seconds a healthy cluster must stay without a finding."""
MAX_SECONDS = 300
"""The longest simulation for a rule without a story."""
OPTIONAL_RULES = [
    *(
        "writes-lost",
        "writes-missed",
        "disk-hanging",
        "disk-full",
        "disk-failing",
        "disk-running-out",
        "disk-nearly-full",
        "probe-failing",
    ),
    *("writes-failing", "requests-failing", "writes-overdue", "write-errors", "writes-unanswered"),
]
"""The rules whose inputs come only from a watcher, a probe of the disk, or the counters of engines."""
INPUTS_TODAY = EMITTED | {kind.partition(".")[0] for kind in EMITTED} | {"Hello", "sent_ms"}
"""The inputs of rules that real nodes send already."""


def _simulated(story: Story, *, as_of_today: bool = False) -> Simulation:
    """Return the simulation of a story. ``tests/diagnosis/incidents/test_scenarios.py`` uses the same ones."""
    if story.seconds is None:
        return _run_until_closed(story.scenario, story.rate, story.tick_ms, as_of_today)
    return run(story.scenario, story.seconds, story.rate, story.tick_ms, as_of_today=as_of_today).simulation


@cache
def _run_until_closed(scenario: str, rate: int, tick_ms: int, as_of_today: bool) -> Simulation:
    """Simulate a scenario until all its findings have opened and closed."""
    simulation = Simulation(scenario, rate, tick_ms=tick_ms, as_of_today=as_of_today)
    for _ in range(0, MAX_SECONDS, 10):
        simulation.run(10)
        have_all_opened = _rules_with_findings(simulation).issuperset(SCENARIOS[scenario].findings)
        if have_all_opened and not simulation.insight.open_findings():
            break
    return simulation.end()


def _rules_with_findings(simulation: Simulation) -> set[str]:
    return {finding.rule for finding, _ in simulation.told}


class RuleTests(TestCase):
    """One test for each rule: the scenario opens a finding with the expected subject and evidence, and closes it."""

    def test_stories_and_scenarios_name_existing_rules(self) -> None:
        names = {rule.name for rule in RULES}
        self.assertEqual(set(STORIES) - names, set(), "remove them from STORIES in tests/support/sim/stories.py")
        for name, scenario in SCENARIOS.items():
            self.assertEqual(
                set(scenario.findings) - names, set(), f"not a rule; see `findings` of {name} in vizd/sim/"
            )

    def check(self, rule: str) -> None:
        """Check that the scenario of a rule has exactly the findings that it declares, and check the rule's first."""
        story = story_of(rule)
        simulation = _simulated(story)
        self.assertEqual(
            _rules_with_findings(simulation),
            set(SCENARIOS[story.scenario].findings),
            f"these rules have findings in the scenario {story.scenario} within {story.seconds or MAX_SECONDS} s, and"
            " these are in its `findings` in vizd/sim/. Correct the rule, the scenario or `findings`, or set a longer"
            " time in STORIES in tests/support/sim/stories.py",
        )
        opened = self.check_first(rule, story, simulation)
        if story.subject is not None:
            expected = story.subject(story)
            if "node" in expected:
                expected["name"] = simulation.cluster.names[expected["node"]]
            self.assertEqual(opened.subject, expected)

    def check_first(self, rule: str, story: Story, simulation: Simulation) -> Finding:
        """Check that the first finding of a rule opens, closes and has its evidence. Return its first version."""
        first_id = next(finding.id for finding, _ in simulation.told if finding.rule == rule)
        versions = [(finding, transition) for finding, transition in simulation.told if finding.id == first_id]
        opened, transition = versions[0]
        self.assertEqual((transition, opened.open, opened.conclusive), ("opened", True, True))
        closed, transition = versions[-1]
        self.assertEqual((transition, closed.open), ("closed", False), closed)
        self.assertIn(closed, simulation.insight.findings())
        for finding in (opened, closed):
            evidence = Evidence(map(simulation.window, finding.positions))
            self.assertTrue(story.is_shown(evidence, finding.subject), (finding, evidence))
        return opened

    def test_the_findings_are_the_same_with_the_node_numbers_that_real_nodes_send_today(self) -> None:
        for rule in ("two-leaders", "term-back", "node-silent", "stall-without-compaction"):
            story = story_of(rule)
            simulation = _simulated(story, as_of_today=True)
            found = _rules_with_findings(simulation)
            # These terms start at 1, so the daemon may know another leader of an old term.
            if rule == "term-back":
                found.discard("two-leaders")
            expected = set(SCENARIOS[story.scenario].findings)
            # These nodes publish no Swim events, so nothing shows that a silent one works.
            if rule == "node-silent":
                expected.add("node-missing")
            self.assertEqual(found, expected)
            opened = self.check_first(rule, story, simulation)
            if "node" in opened.subject:
                self.assertEqual(opened.subject["name"], simulation.cluster.names[opened.subject["node"]])


def _test_of(rule: str) -> Callable[[RuleTests], None]:
    """Return a test method for one rule, so that each rule passes or fails by itself."""
    return lambda self: self.check(rule)


for _rule in RULES:
    # A simulated node never counts as displaced, so this rule has no scenario.
    if _rule.name != "node-displaced":
        setattr(RuleTests, f"test_{_rule.name.replace('-', '_')}", _test_of(_rule.name))


class HealthyTests(TestCase):
    def healthy(self, seconds: int, as_of_today: bool) -> Simulation:
        return Simulation("healthy", rate=50, tick_ms=500, as_of_today=as_of_today).run(seconds).end()

    def test_a_healthy_cluster_has_no_findings_and_all_rules_have_data(self) -> None:
        simulation = self.healthy(HEALTHY_S, as_of_today=False)
        self.assertGreater(simulation.log.head.total_events, 49 * HEALTHY_S)
        self.assertEqual(simulation.told, [])
        self.assertEqual(simulation.insight.findings(), [])
        self.assertEqual(
            simulation.insight.no_data, OPTIONAL_RULES, "`inputs` of a rule need a kind that healthy nodes send"
        )

    def test_with_the_events_of_real_nodes_there_are_no_findings_and_some_rules_have_no_data(self) -> None:
        simulation = self.healthy(HEALTHY_S // 2, as_of_today=True)
        self.assertEqual(simulation.told, [])
        without_data = [rule.name for rule in RULES if INPUTS_TODAY.isdisjoint(rule.inputs)]
        self.assertTrue(without_data)
        self.assertEqual(simulation.insight.no_data, without_data)
