"""Tests of ``vizd.diagnosis.findings.thresholds``."""

import json

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.folded_cluster import FoldedCluster, RuleTests
from tests.support.search import examples, given
from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.diagnosis.findings.thresholds_file import parse_thresholds

NAMES = st.sampled_from(["node-silent", "after_s", "enabled", "swim-flapping", "times", "x\n"])
JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(NAMES, inner, max_size=3),
)
"""Any JSON value. Its keys are mostly real names, so that the parser gets beyond its first check."""


class ThresholdsTests(SynchronousTestCase):
    """Parsing of the configured thresholds."""

    def error_text(self, text: str) -> str:
        """Check that the parser refuses a text with a message of one line, and return the message."""
        with self.assertRaises(ValueError) as raised:
            parse_thresholds(text)
        message = str(raised.exception)
        self.assertNotIn("\n", message)
        return message

    def test_thresholds_that_are_not_set_keep_their_defaults(self) -> None:
        thresholds = parse_thresholds('{"swim-flapping": {"times": 7}, "node-silent": {}}')
        for rule in RULES:
            expected = {threshold.name: threshold.default for threshold in rule.thresholds}
            if rule.name == "swim-flapping":
                expected["times"] = 7
            self.assertEqual(rule.values_in(thresholds), expected)
            self.assertNotIn(rule.name, thresholds.disabled)
        self.assertEqual(parse_thresholds("{}"), Thresholds())

    def test_each_threshold_accepts_its_range_and_nothing_else(self) -> None:
        for rule in RULES:
            for threshold in rule.thresholds:
                self.assertTrue(threshold.minimum <= threshold.default <= threshold.maximum)
                for value in (threshold.minimum, threshold.maximum):
                    parsed = parse_thresholds(json.dumps({rule.name: {threshold.name: value}}))
                    self.assertEqual(rule.values_in(parsed)[threshold.name], value)
                for wrong in (threshold.minimum - 1, threshold.maximum + 1, 1.5, "5", None, True, [5]):
                    self.assertEqual(
                        self.error_text(json.dumps({rule.name: {threshold.name: wrong}})),
                        f"{rule.name}: {threshold.name} is {json.dumps(wrong)};"
                        f" use a whole number from {threshold.minimum} to {threshold.maximum}",
                    )

    def test_the_error_for_a_comment_or_a_trailing_comma_says_that_json_allows_neither(self) -> None:
        for text in (
            '{"node-silent": {"after_s": 5},\n}',
            '{"node-silent": {"after_s": 5,}}',
            '{"node-silent": {}},',
            '// Ours\n{"node-silent": {}}',
            '{"node-silent": {} /* ours */}',
            '{"node-silent": {}, # ours\n"node-dead": {}}',
            '{"node-silent": {}} // ours',
        ):
            self.assertRegex(
                self.error_text(text), r"in line \d, column \d+; JSON allows neither comments nor trailing"
            )
        for text in ('{"a//": {} "b": {}}', '{"a": {},, "b": {}}', '{"a": {},'):
            self.assertNotIn("JSON allows", self.error_text(text))

    def test_errors_name_the_invalid_part_and_the_allowed_values(self) -> None:
        for text, expected in (
            ("", "it is not JSON: Expecting value in line 1, column 1; use an object with the rules as keys"),
            ('{"a"\n:}', "it is not JSON: Expecting value in line 2, column 2; use an object with the rules as keys"),
            ("[1]", "it contains [1]; use an object with the rules as keys"),
            ('{"node-silent": 5}', "node-silent is 5; use an object with thresholds"),
            ('{"node-silent": {"after": 5}}', 'node-silent has no threshold "after"; use after_s, enabled'),
            ('{"node-silent": {"enabled": 0}}', "node-silent: enabled is 0; use true or false"),
            ('{"node-silent": {}, "node-silent": {}}', '"node-silent" occurs twice; use it once'),
            ("[" * 100_000, "it is nested too deeply; use an object with the rules as keys"),
        ):
            self.assertEqual(self.error_text(text), expected)
        message = self.error_text('{"silent-node": {}}')
        self.assertTrue(message.startswith('"silent-node" is not a rule; use two-leaders, '), message)

    @examples(75)
    @given(JSON)
    def test_any_json_is_accepted_or_causes_an_error_of_one_line(self, value: object) -> None:
        try:
            parse_thresholds(json.dumps(value))
        except ValueError as why:
            self.assertEqual(len(str(why).splitlines()), 1)


class ConfiguredRuleTests(RuleTests):
    """Rules use the configured thresholds."""

    rule = "node-silent"

    def disconnect_with(self, text: str) -> None:
        """Let a node disconnect from a daemon with these thresholds."""
        self.folded = FoldedCluster(parse_thresholds(text))
        self.folded.connect(1)
        self.folded.disconnect(1)

    def test_a_rule_uses_its_configured_threshold(self) -> None:
        self.disconnect_with('{"node-silent": {"after_s": 60}}')
        self.folded.wait(59_000)
        self.assertNothing()
        self.folded.wait(2_000)
        self.one()

    def test_a_disabled_rule_finds_nothing_and_is_not_in_no_data(self) -> None:
        self.disconnect_with('{"node-silent": {"enabled": false}}')
        self.folded.wait(60_000)
        self.assertNothing()
        self.assertNotIn(self.rule, self.folded.insight.no_data)
