"""The events that follow from the totals of requests."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.watch.answers import Outcomes, RequestTotals
from vizd.watch.request_counter import RequestCounter


def _writes(succeeded: int, open_count: int = 0) -> RequestTotals:
    return RequestTotals(Outcomes(succeeded, open=open_count))


class RequestCounterTests(SynchronousTestCase):
    def test_an_event_has_the_difference_of_two_recent_totals_of_one_process(self) -> None:
        counter = RequestCounter(1)
        self.assertEqual(counter.advance(RequestTotals(Outcomes(500, 1, 1), Outcomes(7), 9.0), 0), [])
        [event] = counter.advance(RequestTotals(Outcomes(506, 3, 4), Outcomes(11), 39.0), 1_200)
        self.assertEqual([value for _, value in event.requests.ListFields()], [1, 1_200, 10, 2, 3, 30.0, 6, 2, 3, 4])
        self.assertEqual(counter.advance(_writes(5), 2_000), [])
        self.assertEqual(counter.advance(_writes(900), 200_000), [])

    def unanswered(self, *open_counts: int) -> list[int]:
        counter = RequestCounter(1)
        readings = (counter.advance(_writes(second, each), second * 1_000) for second, each in enumerate(open_counts))
        return [event.requests.writes_unanswered for events in readings for event in events]

    def test_writes_that_stay_open_are_unanswered_once(self) -> None:
        self.assertEqual(self.unanswered(50, 52, 52, 52, 55, 55, 55, 55), [0, 0, 2, 0, 0, 3, 0])

    def test_writes_in_progress_are_not(self) -> None:
        self.assertEqual(sum(self.unanswered(0, 9, 30, 0, 4, 7, 0)), 0)

    def test_a_level_that_was_reached_shortly_before_does_not_count_again(self) -> None:
        self.assertEqual(sum(self.unanswered(*[0, 6, 6, 6] * 5)), 6)
