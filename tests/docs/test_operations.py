"""``docs/howto/alerts.md`` describes all alerts, and the options and metrics in ``docs/howto/`` exist."""

import re

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from vizd.cli.main import vizctl
from vizd.config.options import OPTIONS

OF_VIZCTL = DOCS / "howto/analysing-a-run.md"
HOWTO_TEXT = "".join(page.read_text() for page in (DOCS / "howto").glob("*.md"))
METRIC = re.compile(r"`(norikv_vizd_\w+)`")
OPTIONS_OF_PODMAN = {"init", "memory", "read-only", "stop-timeout"}


class Operations(SynchronousTestCase):
    def test_every_alert_has_a_section_and_a_link_to_it(self) -> None:
        rules = (DOCS / "alerts.yml").read_text()
        alerts = re.findall(r"alert: (\w+)", rules)
        self.assertGreater(len(alerts), 5)

        page = (DOCS / "howto/alerts.md").read_text()
        sections = re.findall(r"^## (.+)$", page, re.MULTILINE)
        self.assertEqual(sections, alerts)

        anchors = re.findall(r"runbook: docs/howto/alerts.md#(\S+)", rules)
        self.assertEqual(anchors, [alert.lower() for alert in alerts])

    def test_the_options_in_the_guides_exist(self) -> None:
        mentioned = set(re.findall(r"`--([a-z-]+)`", HOWTO_TEXT.replace(OF_VIZCTL.read_text(), ""))) - OPTIONS_OF_PODMAN
        existing = {option.name for option in OPTIONS} | {"check"}
        self.assertLessEqual(mentioned, existing)

    def test_the_options_in_the_guide_about_vizctl_exist(self) -> None:
        mentioned = set(re.findall(r"`(--[a-z-]+)`", OF_VIZCTL.read_text()))
        existing = {name for command in vizctl.commands.values() for option in command.params for name in option.opts}
        self.assertTrue(mentioned)
        self.assertLessEqual(mentioned, existing | {f"--{option.name}" for option in OPTIONS})

    def test_the_metrics_in_the_guides_exist(self) -> None:
        mentioned = set(METRIC.findall(HOWTO_TEXT))
        self.assertTrue(mentioned)
        reference = (DOCS / "reference/metrics.md").read_text()
        self.assertLessEqual(mentioned, set(METRIC.findall(reference)))
