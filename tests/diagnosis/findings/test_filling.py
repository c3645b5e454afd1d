"""What an operator is told about the real disks of ``tests/real/filling/``."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.sim.recordings import played


class FillingTests(SynchronousTestCase):
    def test_disks_that_fill_page_in_time_and_their_lost_writes_are_called_lost(self) -> None:
        recording = played("filling/all-disks-fill")
        first_full_ms = 139_307
        (paged_ms, page), *_, (_, last) = recording.messages.received
        self.assertEqual(page.kind, "failure")
        self.assertLess(paged_ms, first_full_ms - 20_000)
        self.assertRegex(page.body, "MiB are free, enough for about")
        self.assertIn("Writes may be lost.", last.body)
        self.assertIn("written to shards 0, 1, 2 and 3 on nodes 0, 1 and 2", last.body)
        [incident] = recording.incidents.between(None, None)
        self.assertTrue(incident.impact.has_failed_writes)

    def test_a_disk_that_flaps_around_full_pages_once_and_ends_when_space_is_freed(self) -> None:
        recording = played("filling/flaps-around-full")
        freed_ms = 304_021
        messages = [(message.kind, at_ms > freed_ms) for at_ms, message in recording.messages.received]
        self.assertEqual(messages, [("failure", False), ("success", True)])
        self.assertEqual([text for _, text in recording.said() if "keep stopping" in text], [])

    def test_the_time_to_read_back_lasts_until_flushes_work_again(self) -> None:
        # The disk was full from 05:47:09 to 05:49:04.
        _, last = played("filling/flushes-fail").messages.received[-1]
        self.assertRegex(last.body, "shards 0, 1, 2 and 3 on node 1 from .* before 05:47:23 UTC until 05:49:11 UTC")

    def test_harmless_clients_cause_no_message(self) -> None:
        for name in ("healthy", "harmless-clients"):
            self.assertEqual(played(f"filling/{name}").messages.received, [])
