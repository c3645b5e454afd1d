"""Compares the messages with the truth of recordings, also if a node does not publish, or the daemon starts late."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.sim.recordings import Recording
from tests.support.sim.score import long_outages

_PAGE_MS = 16_000
"""A node that sends no data pages after 15 s, if nothing shows that it works."""


def deaths_ms(recording: Recording) -> list[int]:
    return [each["t_ms"] for each in recording.truth["timeline"] if each["what"].startswith("SIGKILL")]


class SecondDeathTests(SynchronousTestCase):
    """Node 0 dies twice, and the shards take writes all the time, except in elections. One other node publishes."""

    def check(self, recording: Recording) -> None:
        deaths = deaths_ms(recording)
        pages = recording.messages.alarms_ms
        self.assertEqual((len(deaths), len(pages)), (2, 2))
        for death_ms, page_ms in zip(deaths, pages, strict=True):
            self.assertTrue(death_ms < page_ms <= death_ms + _PAGE_MS, (death_ms, page_ms))
        self.assertEqual(recording.score.errors, [])
        sentences = [text for _, text in recording.said()] + [each.body for _, each in recording.messages.received]
        self.assertNotRegex("\n".join(sentences), "no writes|no leader|still reach|This has ended")

    def test_during_a_roll_out(self) -> None:
        self.check(Recording("daily/unconnected-replica-publisher-dies-twice"))

    def test_without_node_1(self) -> None:
        self.check(Recording("daily/second-death-never-pages", without="node1"))

    def test_without_node_2(self) -> None:
        self.check(Recording("daily/second-death-never-pages", without="node2"))


class RealOutageTests(SynchronousTestCase):
    """Node 0 dies, and node 2 after 68 s. No write succeeds from then on, although node 2 returns."""

    def check(self, within_ms: int, *, without: str = "", from_ms: int = 0) -> None:
        recording = Recording("blocked/two-killed-one-returns", without=without, from_ms=from_ms)
        [outage] = long_outages({int(shard): spans for shard, spans in recording.truth["no_writes"].items()})
        begin_ms = max(outage.from_ms, from_ms)
        later = [(at_ms, message) for at_ms, message in recording.messages.received if at_ms > begin_ms]
        first_ms, first = later[0]
        self.assertIn("no writes", first.body)
        self.assertLessEqual(first_ms, begin_ms + within_ms)
        self.assertEqual({message.kind for _, message in later}, {"failure"})

    def test_it_pages_within_seconds(self) -> None:
        self.check(within_ms=4_000)

    def test_it_pages_if_the_node_that_dies_last_does_not_publish(self) -> None:
        self.check(within_ms=8_000, without="node2")

    def test_a_daemon_that_starts_within_it_does_not_say_that_writes_are_back(self) -> None:
        self.check(within_ms=16_000, from_ms=84_000)


class NeverStoringReplicaTests(SynchronousTestCase):
    def test_a_new_daemon_warns_to_the_end_and_sends_no_message(self) -> None:
        recording = Recording("daily/replica-never-stores-called-ok", from_ms=98_000)
        summaries = {(each.summary.severity, each.summary.title) for each in recording.samples if each.at_ms > 115_000}
        self.assertEqual(summaries, {("warning", "Fsyncs have stopped on node 0.")})
        self.assertEqual(recording.messages.received, [])
