"""Tests of ``vizd.stream.budget.initial_state``."""

from typing import Any

from tests.support.events.decoded import window_event
from tests.support.stream.budget_case import StreamCase, heats, message, suspects, swims
from vizd.stream.budget.client_budget import ClientBudget
from vizd.stream.budget.initial_state import InitialState
from vizd.stream.budget.stream_budget import STATE_BUDGET_SHARE
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.filter import Filter
from vizd.stream.position import position_to_text

ALL = 2**63


def types_of(batch: dict[str, Any]) -> list[str]:
    return [each["event"]["type"] for each in batch["data"]["events"]]


class InitialStateTests(StreamCase):
    """The part of the state that is sent before the live stream."""

    def first(self, kbps: int = 20, most: int = ALL, encoder: Any = JSON, **limits: list[int]) -> InitialState:
        self.budget = ClientBudget(kbps / STATE_BUDGET_SHARE)
        self.unsent = UnsentState(self.log.epoch, is_in_positions=False)
        view = self.projection.view()
        return InitialState(view, Filter.of(**limits), most, encoder, self.budget, self.unsent)

    def all_of(self, first: InitialState) -> list[dict[str, Any]]:
        heard = []
        while not first.ended:
            if first.is_due():
                self.assertIsNone(first.next_request())
                heard.append(message(first.pull(0)))
            else:
                self.assertIsNone(first.pull(0))
                self.assertIsNotNone(first.next_request())
                first.scan_entries()
        self.assertEqual((first.next_request(), first.is_due(), first.pull(0)), (None, False, None))
        return heard

    @property
    def head(self) -> str:
        return position_to_text(self.log.epoch, self.log.head)

    def test_a_state_that_the_budget_allows_is_one_batch_with_a_position(self) -> None:
        self.window(*heats(range(3)), *suspects(2), window_event("Lsm.L0Stall"))
        [batch] = self.all_of(self.first())
        self.assertEqual(types_of(batch), ["Swim", "Swim", "Lsm", "SlotHeat", "SlotHeat", "SlotHeat"])
        self.assertEqual((batch["snapshot"], batch["position"], "truncated" in batch), (True, self.head, False))
        self.assertEqual((batch["data"]["window_start"], batch["data"]["window_end"]), (1_000_050, 1_000_050))
        self.assertEqual(batch["data"]["summary"]["heat_count"], 3)

    def test_transitions_are_sent_even_if_they_exceed_the_budget_and_are_a_debt(self) -> None:
        self.window(*suspects(2_500), *heats(range(50)))
        first = self.first()
        heard = self.all_of(first)
        self.assertEqual([len(each["data"]["events"]) for each in heard], [1_000, 1_000, 500])
        self.assertEqual(["position" in each for each in heard], [False, False, True])
        self.assertEqual(
            (heard[-1]["truncated"], self.unsent.needs_remaining_state, self.unsent.sent), (True, True, frozenset())
        )
        self.assertLess(self.budget.state_bytes(0), -100_000)

    def test_other_events_are_sent_as_far_as_the_budget_allows(self) -> None:
        self.window(*suspects(1), *heats(range(500)))
        first = self.first()
        [batch] = self.all_of(first)
        self.assertGreater(len(self.unsent.sent), 5)
        self.assertEqual(len(self.unsent.sent), len(batch["data"]["events"]) - 1)
        self.assertTrue(self.unsent.needs_remaining_state and batch["truncated"])
        self.assertGreaterEqual(self.budget.state_bytes(0), -len(swims(1)[0][1]), "only the transition is a debt")

    def test_the_scan_ends_with_the_values_that_can_fit(self) -> None:
        self.window(*heats(range(5_000)), *suspects(1))
        event_filter = Filter.of(nodes=range(100))
        self.all_of(self.first(nodes=list(event_filter.nodes.included)))
        self.assertTrue(0 < event_filter.state_rows.tested_count < 1_000, event_filter.state_rows.tested_count)

    def test_an_empty_state_is_a_position(self) -> None:
        for limits in ({}, {"nodes": [99]}):
            first = self.first(**limits)
            self.assertEqual(self.all_of(first), [{"type": "position", "position": self.head}])
            self.assertFalse(self.unsent.needs_remaining_state)
            self.window(*heats(range(3)))

    def test_if_the_budget_allows_no_event_a_position_is_sent_and_the_rest_follows(self) -> None:
        self.window(*heats(range(3)))
        first = self.first(kbps=1)
        self.assertEqual([each["type"] for each in self.all_of(first)], ["position"])
        self.assertTrue(self.unsent.needs_remaining_state)

    def test_no_more_events_are_sent_than_requested(self) -> None:
        self.window(*heats(range(10)))
        [batch] = self.all_of(self.first(10_000, most=4))
        self.assertEqual((len(batch["data"]["events"]), batch["truncated"]), (4, True))

    def test_the_budget_applies_to_the_encoded_size(self) -> None:
        self.window(*heats(range(500)))
        sizes = []
        for encoder in (JSON, MESSAGEPACK):
            first = self.first(encoder=encoder)
            while not first.is_due():
                first.scan_entries()
            frame = first.pull(0)
            assert frame is not None
            sizes.append(frame.events)
            self.assertGreaterEqual(self.budget.state_bytes(0), 0)
        self.assertGreater(sizes[1], sizes[0])
