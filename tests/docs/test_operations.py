"""``docs/howto/alerts.md`` describes all alerts, and the options and metrics in the pages for operators exist."""

import re

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from vizd.config.options import OPTIONS

RUNBOOKS = (DOCS / "howto/alerts.md").read_text()
PAGES = "".join(page.read_text() for page in (DOCS / "howto").glob("*.md"))


class Operations(SynchronousTestCase):
    def test_every_alert_has_a_section_and_a_link_to_it(self) -> None:
        alerts = (DOCS / "alerts.yml").read_text()
        names = re.findall(r"alert: (\w+)", alerts)
        self.assertGreater(len(names), 5)
        self.assertEqual(re.findall(r"^## (.+)$", RUNBOOKS, re.MULTILINE), names)
        targets = re.findall(r"runbook: docs/howto/alerts.md#(\S+)", alerts)
        self.assertEqual(targets, [name.lower() for name in names])

    def test_their_options_and_metrics_exist(self) -> None:
        options = {option.name for option in OPTIONS} | {"check"}
        ours = set(re.findall(r"`--([a-z-]+)`", PAGES)) - {"init", "memory", "read-only", "stop-timeout"}
        self.assertLessEqual(ours, options)
        metrics = set(re.findall(r"`(norikv_vizd_\w+)`", PAGES))
        self.assertTrue(metrics)
        listed = re.findall(r"`(norikv_vizd_\w+)`", (DOCS / "reference/metrics.md").read_text())
        self.assertLessEqual(metrics, set(listed))
