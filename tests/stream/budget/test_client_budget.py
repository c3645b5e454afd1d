"""Tests of ``vizd.stream.budget.client_budget``: the budget holds for a client that changes between shared streams."""

import json

from tests.support.events.decoded import window_event
from tests.support.stream.budget_case import StreamCase, batches, events_of, swims
from vizd.stream.filter import Filter

KBPS = 64
NODES = range(2, 7)


class ChangingStreamsTests(StreamCase):
    """Five streams of other clients, one for each node."""

    def setUp(self) -> None:
        super().setUp()
        self.others = [self.client(KBPS, by=Filter.of(nodes=[0, node])) for node in NODES]
        self.ours = self.client(KBPS)

    def change_all_values(self, node: int = NODES[0]) -> None:
        self.window(*(window_event("SlotHeat", node=node, slot=slot, ts=self.log.head.seq + 1) for slot in range(15)))
        for other in self.others:
            other.hear_all()

    def follow_the_batches(self) -> list[int]:
        """Always change to the stream that has the next batch. Return the bytes of the batches, by window."""
        sizes = []
        for node in [*NODES] * 20:
            self.ours.tell(type="filter", nodes=[0, node])
            heard = self.ours.hear_all()
            self.change_all_values(node)
            heard += self.ours.hear_all()
            sizes.append(sum(len(json.dumps(each, separators=(",", ":"))) for each in batches(heard)))
        return sizes

    def wait_for_the_budget(self) -> None:
        """Request states that are larger than the budget, so that the next batch of the stream has to wait."""
        self.window(*swims(1))
        for _ in range(60):
            self.ours.tell(type="filter", nodes=[0, NODES[0]], state=True)
            self.ours.hear_all()
        for _ in range(15):
            self.change_all_values()
            self.assertEqual(events_of(self.ours.hear_all()), [])

    def test_it_receives_no_more_than_its_budget_in_any_two_seconds(self) -> None:
        sizes = self.follow_the_batches()
        most = max(sum(sizes[at : at + 40]) for at in range(len(sizes)))
        self.assertTrue(KBPS * 125 < most <= KBPS * 250, most)

    def test_a_transition_does_not_wait_behind_a_delayed_batch(self) -> None:
        self.wait_for_the_budget()
        self.window(*swims(1, 7))
        self.assertEqual([each["ts"] for each in events_of(self.ours.hear_all())], [8])

    def test_a_delayed_batch_is_not_due(self) -> None:
        self.wait_for_the_budget()
        self.assertIsNone(self.ours.session.due_in_ms(self.now_ms))

    def wait_to_send_the_counts(self) -> None:
        """Change the filter while the budget is used up and 15 windows are not counted."""
        self.wait_for_the_budget()
        self.ours.tell(type="filter", nodes=[0, *NODES], state=False)
        self.assertEqual(batches(self.ours.hear_all()), [])

    def test_the_counts_of_a_catch_up_wait_for_the_budget_and_need_no_new_window(self) -> None:
        self.wait_to_send_the_counts()
        while not (heard := batches(self.ours.hear_all())):
            due_in_ms = self.ours.session.due_in_ms(self.now_ms)
            self.assertTrue(0 < due_in_ms < 2_500 - self.now_ms, due_in_ms)
            self.pass_time(due_in_ms)
        self.assertGreater(self.now_ms, 2_000)
        self.assertEqual([each["of"] for each in heard], [15 * 15])

    def test_a_transition_does_not_wait_behind_the_counts(self) -> None:
        self.wait_to_send_the_counts()
        self.window(*swims(1, 7))
        self.assertEqual([(each["sent"], each["of"]) for each in batches(self.ours.hear_all())], [(1, 15 * 15 + 1)])

    def test_a_shutdown_does_not_wait_for_the_counts(self) -> None:
        self.wait_to_send_the_counts()
        self.ours.cursor.send_immediately()
        self.assertIsNone(self.ours.session.due_in_ms(self.now_ms))

    def test_it_shares_its_reader_again_while_the_stream_stays_busy(self) -> None:
        self.follow_the_batches()
        for _ in range(200):
            self.change_all_values(NODES[-1])
            self.ours.hear_all()
        self.assertIsNotNone(self.ours.cursor.shared_reader())
