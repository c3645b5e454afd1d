"""Tests of ``vizd.diagnosis.findings.rules`` and of what each rule declares.

If a new rule is incomplete, the message of the failing assertion says what to add.
"""

import re
from importlib import import_module
from inspect import getmembers, isclass
from pkgutil import iter_modules
from types import ModuleType

from twisted.trial.unittest import SynchronousTestCase

import vizd.diagnosis.findings.rules
from tests.support.paths import ROOT
from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.findings.rule import Rule
from vizd.diagnosis.findings.rules import MODULES, RULES
from vizd.events.catalogue import KINDS
from vizd.web.endpoints.static_files import STATIC_FOLDER

INPUTS = {str(kind) for kind in KINDS} | {kind.type.name for kind in KINDS} | {"Hello", "sent_ms"}
"""All that a rule may list in its ``kinds`` and ``inputs``."""


def rules_defined_in(module: ModuleType) -> set[str]:
    """Return the class names of the rules of a module, without imported ones and base classes, which have no name."""
    own_classes = [cls for _, cls in getmembers(module, isclass) if cls.__module__ == module.__name__]
    return {cls.__name__ for cls in own_classes if issubclass(cls, Rule) and "name" in vars(cls)}


class RulesTests(SynchronousTestCase):
    def test_the_table_contains_all_rules(self) -> None:
        for _, name, _ in iter_modules(vizd.diagnosis.findings.rules.__path__):
            module = import_module(f"vizd.diagnosis.findings.rules.{name}")
            rules = rules_defined_in(module)
            if rules:
                self.assertIn(name, MODULES, "add the module to MODULES in vizd/diagnosis/findings/rules/__init__.py")
                self.assertEqual(set(module.__all__), rules, f"list the rules in __all__ of {module.__name__}")

    def test_every_rule_is_declared_completely(self) -> None:
        symbols = re.findall(r'<symbol id="g-(\w+)"', (STATIC_FOLDER / "index.html").read_text())
        self.assertEqual(len({rule.name for rule in RULES}), len(RULES), "each rule needs its own name")
        for rule in RULES:
            where = f"{rule.__module__}.{rule.__name__}"
            self.assertRegex(rule.name, r"\A[a-z0-9]+(-[a-z0-9]+)*\Z", where)
            self.assertIn(rule.severity, SEVERITIES, where)
            self.assertTrue(rule.inputs, f"{where}: `inputs` is empty")
            self.assertEqual({*rule.kinds, *rule.inputs} - INPUTS, set(), f"{where}: not in vizd/events/catalogue.py")
            for sentence in (rule.opens_when, rule.closes_when, rule.limitations):
                self.assertRegex(sentence, r"(?s)\A[A-Z].*\.\Z", f"{where}: use a sentence with a full stop")
            self.assertIn(rule.symbol, symbols, f"{where}: use a symbol of vizd/page/index.html")

    def test_every_rule_has_advice(self) -> None:
        for rule in RULES:
            self.assertTrue(hasattr(rule, "advice"), f"{rule.__name__}: add `advice = Guidance(...)`")
            for text in (rule.advice.action, rule.advice.check):
                self.assertRegex(text, r"\A[A-Z].*\.\Z", f"{rule.__name__}: advice is a sentence with a full stop")

    def test_every_rule_has_a_section_in_the_runbook(self) -> None:
        runbook = (ROOT / "docs/howto/runbook.md").read_text()
        # The text under each heading, up to the next one.
        sections = dict(re.findall(r"^## (\S+)\n([^\0]*?)(?=^## |\Z)", runbook, re.MULTILINE))
        for rule in RULES:
            self.assertTrue(rule.name in sections, f'add a section "## {rule.name}" to docs/howto/runbook.md')
            points = re.findall(r"^- \*\*(.+):\*\* \S", sections.pop(rule.name), re.MULTILINE)
            self.assertEqual(points, ["Meaning", "Certainty", "Check", "What helps"], rule.name)
            self.assertTrue(f"](#{rule.name})" in runbook, f"link {rule.name} in the table of the runbook")
        self.assertEqual(list(sections), [], "these sections of the runbook belong to no rule")
