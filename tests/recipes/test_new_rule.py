"""The recipe "Adding a rule" of ``CONTRIBUTING.md``."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.recipes.copied_tree import CopiedTree

RULE = '''"""A rule about nodes that leave."""

from vizd.insight.rule import Guidance, Rule, Wording
from vizd.verdicts.status import NodeStatus

__all__ = ["NodeLeft"]


class NodeLeft(Rule):
    """The node itself reports that it leaves."""

    name = "node-left"
    severity = "info"
    symbol = "left"
    wording = Wording("{node} [has|have] left", "{node} had left")
    opens_when = "A node has left."
    closes_when = "The node returns."
    limitations = "The rule does not know whether the node will return."
    inputs = ("Swim",)

    def process_node_status(self, status: NodeStatus) -> None:
        subject = {"node": status.node}
        if status.state == "left":
            self.cases.report_condition(subject, f"{self.cluster.node_text(status.node)} has left.")
        else:
            self.cases.end_condition(subject)
'''
ADVICE = '    advice = Guidance("Start {node} again.", "Ask who stopped {node} at {since}.")\n'
SECTION = """\
## node-left

- **Meaning:** The rule [node-left](#node-left) has found a node that left in order.
- **Certainty:** The node has reported it.
- **Check:** Whether this was planned.
- **What helps:** Start the node.

"""
SCENARIO = """\
def _leaving(cast: ScenarioCluster) -> None:
    start_healthy_activity(cast)
    cast.schedule_repeatedly(5_000, MINUTE_MS, lambda cast: cast.membership.leave(cast.busiest_leader()))


"""
SCENARIO_ENTRY = """\
    "leaving": Scenario(
        "after 5 s and then every minute, one node leaves and returns within 9 s",
        _leaving,
        findings=("node-left",),
        min_nodes=3,
    ),
"""


class NewRuleTests(SynchronousTestCase):
    def test_a_rule_is_one_module_one_scenario_and_one_section_of_the_runbook(self) -> None:
        tree = CopiedTree(Path(self.mktemp()))
        tests = (
            "tests.insight.test_rules",
            "tests.insight.test_scenarios.RuleTests.test_node_left",
            "tests.docs.test_generated",
        )
        (tree.root / "vizd/insight/rules/node_left.py").write_text(RULE)
        tree.insert("vizd/insight/rules/__init__.py", '    "node_left",\n', before='    "two_processes",\n')
        output = tree.run_tests(*tests, expected_status=1)
        self.assertIn('add one to vizd/sim/scenarios/, with findings=("node-left",)', output)
        self.assertIn("run: python tools/generate.py", output)
        self.assertIn("NodeLeft: add `advice = Guidance(...)`", output)
        self.assertIn('add a section "## node-left" to docs/howto/runbook.md', output)

        tree.insert("vizd/insight/rules/node_left.py", ADVICE, before="    opens_when")
        tree.insert("docs/howto/runbook.md", SECTION, before="## node-silent")
        tree.insert("vizd/sim/scenarios/node_faults.py", SCENARIO, before="SCENARIOS: Mapping[str, Scenario] = {\n")
        tree.insert("vizd/sim/scenarios/node_faults.py", SCENARIO_ENTRY, before='    "node-crash": Scenario(\n')
        tree.run("python", "tools/generate.py")
        tree.run_tests(*tests)
        self.assertIn('"node-left": "left"', tree.read("vizd/page/text/symbols.js"))
        self.assertIn("| `node-left` | info |", tree.read("docs/reference/insight.md"))
