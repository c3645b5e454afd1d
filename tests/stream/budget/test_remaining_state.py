"""Tests of ``vizd.stream.budget.remaining_state``."""

import json
from collections.abc import Sequence
from typing import Any

from tests.support.events.decoded import window_event
from tests.support.stream.budget_case import StreamCase, heats, message, suspects, swims
from vizd.eventlog.window import Position
from vizd.events.facet import Facet
from vizd.stream.budget.client_budget import ClientBudget
from vizd.stream.budget.remaining_state import RemainingState
from vizd.stream.budget.stream_budget import STATE_BUDGET_SHARE
from vizd.stream.budget.unsent_state import UnsentState
from vizd.stream.encoding import JSON
from vizd.stream.filter import Filter
from vizd.stream.position import position_to_text

ALL = 2**63


class RemainingStateTests(StreamCase):
    """The part of the state that is sent beside the live stream."""

    def rest(self, kbps: int = 20, since: Position | None = None) -> RemainingState:
        """Return the rest of the whole state, or the changes after ``since``."""
        budget = ClientBudget(kbps / STATE_BUDGET_SHARE)
        self.position = self.log.head
        self.unsent = UnsentState(self.log.epoch, is_in_positions=True)
        self.unsent.needs_remaining_state = since is None
        if since:
            self.unsent.add_values_after(since)
        return RemainingState(self.source, Filter.of(), ALL, JSON, budget, self.unsent)

    def pull(self, rest: RemainingState) -> dict[str, Any] | None:
        while rest.next_request():
            rest.scan_entries()
        frame = rest.pull(self.position, None, self.now_ms)
        return message(frame) if frame else None

    def through(self, rest: RemainingState, most_s: int = 100) -> list[dict[str, Any]]:
        """Return all batches while time passes."""
        heard = []
        for _ in range(most_s * 10):
            if batch := self.pull(rest):
                heard.append(batch)
            if rest.ended:
                return heard
            self.pass_time(100)
        raise AssertionError("the state does not end")

    def slots(self, heard: list[dict[str, Any]]) -> list[int]:
        return [each["event"]["data"]["slot"] for batch in heard for each in batch["data"]["events"]]

    def test_phases_and_gauges_are_sent_newest_first_as_snapshots_without_a_position(self) -> None:
        self.window(*heats(range(60)))
        self.window(*suspects(3))
        heard = self.through(self.rest())
        self.assertEqual(self.slots(heard), list(range(59, -1, -1)))
        for batch in heard:
            self.assertEqual(list(batch), ["type", "data", "snapshot"])
            self.assertEqual(batch["data"]["window_end"], 1_000_100)

    def test_it_takes_as_long_as_the_budget_requires(self) -> None:
        self.window(*heats(range(300)))
        began_ms = self.now_ms
        heard = self.through(self.rest(20))
        took_bytes = sum(len(json.dumps(each, separators=(",", ":"))) for each in heard)
        self.assertGreater(self.now_ms - began_ms, (took_bytes - 2_500) / 2.5)

    def test_a_batch_waits_until_it_has_a_useful_size(self) -> None:
        self.window(*heats(range(100)))
        heard = self.through(self.rest(20))
        sizes = [len(json.dumps(each, separators=(",", ":"))) for each in heard]
        self.assertGreater(min(sizes[:-1]), 1_300)

    def test_a_value_is_examined_only_a_few_times_while_it_waits(self) -> None:
        self.window(*heats(range(500)))
        examined: list[bytes] = []
        are_newest = self.source.are_newest

        def record(facets: Sequence[Facet], fragments: Sequence[bytes]) -> list[bool]:
            examined.extend(fragments)
            return are_newest(facets, fragments)

        self.source.are_newest = record
        self.assertEqual(len(self.slots(self.through(self.rest(20)))), 500)
        self.assertLess(len(examined), 4 * 500)

    def test_events_that_were_sent_before_are_not_sent_again(self) -> None:
        self.window(*heats(range(20)))
        rest = self.rest()
        self.unsent.add_sent(text for _, text in heats(range(0, 20, 2)))
        self.assertEqual(self.slots(self.through(rest)), list(range(19, 0, -2)))

    def test_keys_that_have_changed_meanwhile_are_left_to_the_stream(self) -> None:
        self.window(*heats(range(200)))
        rest = self.rest(20)
        first = self.pull(rest)
        assert first is not None
        self.window(*heats(range(100), ts=2))
        heard = self.through(rest)
        self.assertEqual(sorted(self.slots([first, *heard])), list(range(100, 200)))

    def test_an_event_that_is_larger_than_the_budget_allows_is_sent_too(self) -> None:
        self.window(window_event("Cache", name="x" * 250))
        heard = self.through(self.rest(2))
        self.assertEqual([len(each["data"]["events"]) for each in heard], [1])

    def test_changes_since_a_position_are_part_of_the_stream_and_count_nothing(self) -> None:
        self.window(*heats(range(10)))
        since = self.log.head
        self.window(*heats(range(3), ts=2), *swims(2))
        [batch] = self.through(self.rest(since=since))
        self.assertEqual(self.slots([batch]), [2, 1, 0])
        self.assertEqual((batch["sent"], batch["of"], "snapshot" in batch), (3, 0, False))
        self.assertEqual(batch["position"], position_to_text(self.log.epoch, self.position))

    def test_it_ends_without_a_message_if_nothing_is_left(self) -> None:
        self.window(*suspects(5))
        self.assertEqual(self.through(self.rest()), [])
