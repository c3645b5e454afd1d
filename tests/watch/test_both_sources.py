"""Real servers that were watched and have published at once. The two sources together show what each shows alone."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.sim import recordings as published
from tests.support.sim.messages import Messages
from tests.support.watch.recordings import PAIRS, played

UNOPENED = "vizctl open-shards"
FIRST_ALARMS = {
    "disk-full-at-night": (350, "Writes fail on node 0.", "free disk space"),
    "disk-full-flush-loses-keys": (180, "flush", "disk"),
    "frozen-leader-at-night": (47, "Node 1 does not answer.", "Check the host"),
    "rolling-restart-false-partition": (82, "Shards 0, 1 and 2 probably take no writes.", UNOPENED),
    "rolling-restart-shards-not-reopened": (126, "Shard 1 probably takes no writes.", UNOPENED),
    "two-killed-at-night": (35, "Nodes 1 and 2 disconnected.", "Start node 1 or node 2."),
}
"""The latest second of the first message, a part of its title, and a part of its advice."""


class PairTests(SynchronousTestCase):
    def check_first_alarm(self, name: str, messages: Messages) -> None:
        latest_s, title, advice = FIRST_ALARMS[name]
        alarms = list(messages.received)
        # There, shard 0 elects one leader after another, some seconds before the other shards stop.
        if name == "rolling-restart-false-partition":
            _, about_storm = alarms.pop(0)
            self.assertIn("Shard 0 probably takes no writes.", about_storm.title)
        at_ms, message = alarms[0]
        self.assertLessEqual(at_ms, latest_s * 1_000, name)
        self.assertIn(title, message.title)
        self.assertIn(advice, message.body)

    def test_both_sources_report_each_failure(self) -> None:
        self.assertEqual(PAIRS, list(FIRST_ALARMS))
        for name in PAIRS:
            self.check_first_alarm(name, played(f"{name}+published").messages)

    def test_the_events_alone_show_shards_that_were_not_opened_again(self) -> None:
        for name in ("rolling-restart-false-partition", "rolling-restart-shards-not-reopened"):
            self.check_first_alarm(name, published.played(f"published/{name}").messages)

    def test_rare_errors_page_once_and_do_not_end_when_the_client_gives_up(self) -> None:
        recording = played("disk-full-at-night+published")
        self.assertEqual([message.kind for _, message in recording.messages.received], ["failure"])
        self.assertEqual(recording.samples[-1].summary.severity, "critical")

    def test_a_slow_restart_is_no_partition(self) -> None:
        recording = played("rolling-restart-false-partition+published")
        self.assertEqual([each.at_ms for each in recording.samples if "reach" in each.summary.title], [])
        self.assertEqual(recording.samples[-1].summary.title, "All 3 nodes are up, all 4 shards take writes.")

    def test_there_is_no_all_clear_before_a_write_has_succeeded(self) -> None:
        received = played("rolling-restart-false-partition+published").messages.received
        [all_clear_ms] = [at_ms for at_ms, message in received if message.kind == "success"]
        self.assertGreater(all_clear_ms, 396_000)
