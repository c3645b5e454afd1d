"""``docs/howto/operations.md`` describes all alerts, and its links, options and metrics exist."""

import re

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from vizd.config import OPTIONS

PAGE = (DOCS / "howto/operations.md").read_text()


def anchors() -> set[str]:
    """Return the anchors of its sections, as Markdown renderers create them."""
    titles = re.findall(r"^#+ (.+)$", PAGE, re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-") for title in titles}


class Operations(SynchronousTestCase):
    def test_every_alert_has_a_section_and_a_link_to_it(self) -> None:
        alerts = (DOCS / "alerts.yml").read_text()
        names = re.findall(r"alert: (\w+)", alerts)
        self.assertGreater(len(names), 5)
        self.assertEqual(re.findall(r"^### (.+)$", PAGE, re.MULTILINE), names)
        targets = re.findall(r"runbook: docs/howto/operations\.md#(\S+)", alerts)
        self.assertEqual(targets, [name.lower() for name in names])
        self.assertLessEqual(set(targets), anchors())

    def test_its_links_have_targets(self) -> None:
        for target in re.findall(r"\]\(([^)]+)\)", PAGE):
            file, _, anchor = target.partition("#")
            if file:
                self.assertTrue((DOCS / file).exists(), target)
            else:
                self.assertIn(anchor, anchors())

    def test_its_options_and_metrics_exist(self) -> None:
        options = {option.name for option in OPTIONS} | {"check"}
        ours = set(re.findall(r"`--([a-z-]+)`", PAGE)) - {"memory", "read-only", "stop-timeout"}
        self.assertLessEqual(ours, options)
        metrics = set(re.findall(r"`(norikv_vizd_\w+)`", PAGE))
        self.assertTrue(metrics)
        self.assertLessEqual(metrics, set(re.findall(r"`(norikv_vizd_\w+)`", (DOCS / "reference/metrics.md").read_text())))
