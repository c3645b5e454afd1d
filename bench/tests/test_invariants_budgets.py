"""A correct transcript of a client with a budget breaks no promise, and each error breaks the matching one."""

import base64
import struct
from collections.abc import Sequence

from twisted.trial.unittest import SynchronousTestCase

from bench.invariants.budgets import BUDGET_VALIDATORS
from bench.invariants.events import slot_of
from bench.invariants.transcript import Note
from bench.invariants.walk import Walk
from bench.tests.transcripts import FORMS, counts, log, note, windows

MAX_KBPS = 100
ALLOWED_BYTES = 25_000
"""In two seconds."""


def position(events: int) -> str:
    """Return a position after this number of events."""
    return base64.urlsafe_b64encode(struct.pack(">8sQQQ", b"epoch", 0, events, 0)).decode()


def is_transition(event_id: int) -> bool:
    return FORMS.is_transition[slot_of(event_id)]


class BudgetTests(SynchronousTestCase):
    """The client receives each window whole, at its end."""

    def setUp(self) -> None:
        self.batches: list[Note] = []
        events = 0
        for _, end_ms, ids in windows():
            events += len(ids)
            fields = {
                "end_ms": end_ms,
                "position": position(events),
                "is_state": False,
                "is_provisional": False,
                "bytes": 100,
                "sent": len(ids),
                "of": len(ids),
                "counts": list(counts(ids)),
                "ids": ids,
            }
            self.batches.append(Note(end_ms * 1000, "budgeted", fields))
        self.end = [note("finished")]

    def broken(self, oldest: Sequence[tuple[int, int]] = ()) -> set[str]:
        start = [note("connect", max_kbps=MAX_KBPS), note("connected", position=position(0))]
        walk = Walk("reader", [*start, *self.batches, *self.end], log(oldest))
        return {promise for promise, validator in BUDGET_VALIDATORS if list(validator(walk))}

    def send_only(self, batch: Note, ids: list[int]) -> None:
        batch.fields.update(ids=ids, sent=len(ids))

    def within_budget(self) -> list[Note]:
        """Return the batches that are not exempt."""
        return [batch for batch in self.batches if not any(map(is_transition, batch.fields["ids"]))]

    def test_older_events_may_be_left_out_if_they_are_no_transitions(self) -> None:
        for batch in self.batches[:10]:
            self.send_only(batch, list(filter(is_transition, batch.fields["ids"])))
        self.assertEqual(self.broken(), set())

    def test_a_transition_is_left_out(self) -> None:
        for batch in self.batches[:10]:
            self.send_only(batch, [])
        self.assertEqual(self.broken(), {"all transitions"})

    def test_a_gap(self) -> None:
        self.end.insert(0, note("gap", reason="restart", events=None, to_ms=0))
        self.assertEqual(self.broken(), {"all transitions"})

    def test_a_gap_may_skip_only_windows_that_the_log_has_deleted(self) -> None:
        skipped = self.batches[3].fields
        end_ms = skipped["end_ms"]
        self.batches[3] = note(
            "gap",
            reason="budget",
            from_ms=end_ms - 50,
            to_ms=end_ms,
            events=skipped["of"],
            position=skipped["position"],
        )
        self.assertEqual(self.broken(oldest=[(2**62, end_ms)]), set())
        self.assertEqual(self.broken(oldest=[(2**62, end_ms - 50)]), {"all transitions"})

    def test_an_event_is_not_counted(self) -> None:
        self.batches[3].fields["of"] -= 1
        self.assertEqual(self.broken(), {"complete counts"})

    def test_events_are_counted_as_another_type(self) -> None:
        self.batches[3].fields["counts"].reverse()
        self.assertEqual(self.broken(), {"complete counts"})

    def test_the_newest_values_are_left_out(self) -> None:
        last = self.batches[-1]
        self.send_only(last, list(filter(is_transition, last.fields["ids"])))
        self.assertEqual(self.broken(), {"newest values"})

    def test_the_budget_is_exceeded(self) -> None:
        for batch in self.within_budget()[:2]:
            batch.fields["bytes"] = ALLOWED_BYTES // 2 + 1
        self.assertEqual(self.broken(), {"limited bandwidth"})

    def test_batches_that_have_waited_may_arrive_together(self) -> None:
        for batch in self.within_budget():
            batch.fields["bytes"] = ALLOWED_BYTES
            batch.at_us = self.batches[-1].at_us + 3_000_000
        self.assertEqual(self.broken(), set())
