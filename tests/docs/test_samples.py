"""The manual's samples of a notification and of a log line are what the daemon writes, except for times and ids."""

import re

from twisted.logger import capturedLogs
from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from tests.support.folds.scripted_cluster import ScriptedCluster
from tests.support.sim.messages import Messages
from vizd.diagnosis.notify.inputs import Settings
from vizd.monitoring.announcements import IncidentsLogger
from vizd.monitoring.log_format import FORMATS

_VARYING = re.compile(r"\d{4}-\d\d-\d\d|\d\d:\d\d:[\d.]+|(?<=\.node-\d\.)\d+")
"""A date, a time of day, or the number at the end of an incident's id."""


def comparable_lines(text: str) -> list[str]:
    return _VARYING.sub("#", text).splitlines()


def sample_after(heading: str, page: str) -> str:
    """Return the first code block after a heading."""
    _, section = (DOCS / page).read_text().split(f"{heading}\n")
    return re.findall(r"```\w*\n(.*?)\n```", section, re.DOTALL)[0]


class SampleTests(SynchronousTestCase):
    def test_the_notification_is_that_of_a_second_death(self) -> None:
        cluster = ScriptedCluster(names={node: f"db-{node}" for node in (1, 2, 3)})
        settings = Settings(cluster_name="prod-eu", public_url="https://viz.example.com")
        messages = Messages(cluster.folds, settings=settings)

        def wait_and_deliver() -> None:
            for _ in range(20):
                cluster.wait(1)
                messages.deliver(cluster.now_ms)

        cluster.kill(2)
        cluster.replace_leader(2, 1)
        wait_and_deliver()
        cluster.kill(3)
        wait_and_deliver()

        _, message = messages.received[-1]
        sample = sample_after("# Get notified", "howto/notifications.md")
        self.assertEqual(comparable_lines(sample), comparable_lines(f"{message.title}\n{message.body}"))

    def test_the_log_line_is_that_of_a_death(self) -> None:
        cluster = ScriptedCluster(shards=6)
        cluster.incidents.listen(IncidentsLogger())
        with capturedLogs() as events:
            cluster.kill(2)

        logged = FORMATS["text"](events[-1])
        _listening, death = comparable_lines(sample_after("## Logging", "reference/configuration.md"))
        self.assertEqual([death], comparable_lines(logged))
