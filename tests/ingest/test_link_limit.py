"""The advice for a node with a backlog, on links of different speeds and in simulated time."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.ingest.limits import Limits
from vizd.ingest.publish_call import LinkLimit


def advices(*, events_per_s: float, round_trip_s: float) -> list[int]:
    """Return the first advices for a node that reconnects, and sends all that it may after each answer."""
    limit = LinkLimit()
    now_s = 0.0
    received_through = 1_000_000
    given = []
    for _ in range(20):
        advice = limit.renew(received_through, now_s)
        given.append(advice)
        received_through += advice
        now_s += round_trip_s + advice / events_per_s
    return given


class LinkLimitTests(SynchronousTestCase):
    def test_a_ping_gets_through_a_link_of_64_kbit_a_second_in_time(self) -> None:
        for event_bytes in (10, 25, 50):
            events_per_s = 8_000 / event_bytes
            in_flight = max(advices(events_per_s=events_per_s, round_trip_s=0.01))
            self.assertLess(in_flight / events_per_s, Limits().pong_s)

    def test_it_doubles_with_each_round_trip_on_a_fast_link(self) -> None:
        self.assertEqual(advices(events_per_s=1e6, round_trip_s=0.6)[:5], [1_200, 1_200, 2_400, 4_800, 9_600])
