"""Tests of ``vizd.diagnosis.archive.plan``: when an incident is saved, and which times its files have."""

from dataclasses import replace

from msgspec.structs import replace as with_fields
from twisted.trial.unittest import SynchronousTestCase

from vizd.diagnosis.archive.catalog import BEGIN, END, OUTAGES, FileSpan, new_entry
from vizd.diagnosis.archive.plan import LogExtent, is_due, parts_to_keep, spans_to_write
from vizd.diagnosis.incidents.incident import Impact, Incident, Observation

MINUTE = 60_000
T = 1_000 * MINUTE
"""When the incident starts."""
OPEN = Incident(
    id="node-dead.node-2.7",
    severity="critical",
    title="Node 2 died.",
    rest="",
    cause="node-dead",
    open=True,
    from_ms=T,
    to_ms=None,
)


def log_at(now_ms: int, reach_ms: int = 60 * MINUTE) -> LogExtent:
    return LogExtent(now_ms - reach_ms, now_ms, reach_ms)


class PlanTests(SynchronousTestCase):
    def test_an_old_long_incident_gets_its_begin_and_its_end(self) -> None:
        ended = replace(OPEN, open=False, to_ms=T + 30 * MINUTE)
        spans = spans_to_write(ended, new_entry(ended, b"", T), log_at(T + 50 * MINUTE))
        self.assertEqual(
            spans, {BEGIN: FileSpan(T - MINUTE, T + 9 * MINUTE), END: FileSpan(T + 25 * MINUTE, T + 31 * MINUTE)}
        )

    def test_a_begin_is_not_replaced_by_one_that_lacks_its_first_seconds(self) -> None:
        entry = with_fields(new_entry(OPEN, b"", T), parts={BEGIN: FileSpan(T - 15_000, T + 30_000)})
        self.assertEqual(
            spans_to_write(OPEN, entry, log_at(T + 45_000, MINUTE)), {BEGIN: FileSpan(T - 15_000, T + 45_000)}
        )
        self.assertEqual(spans_to_write(OPEN, entry, log_at(T + 46_000, MINUTE)), {})

    def test_an_end_is_not_replaced_by_one_that_lacks_its_first_minutes(self) -> None:
        ended = replace(OPEN, open=False, to_ms=T + 30 * MINUTE)
        entry = with_fields(new_entry(ended, b"", T), parts={END: FileSpan(T + 25 * MINUTE, T + 30 * MINUTE + 30_000)})
        self.assertEqual(spans_to_write(ended, entry, log_at(T + 89 * MINUTE)), {})

    def test_the_last_version_gets_a_further_file_if_the_end_cannot_grow(self) -> None:
        end_ms = T + 30 * MINUTE
        ended = replace(OPEN, open=False, to_ms=end_ms, observation=Observation(at_ms=end_ms + 20_000))
        entry = with_fields(new_entry(ended, b"", T), parts={END: FileSpan(end_ms - 5 * MINUTE, end_ms + 5_000)})
        spans = spans_to_write(ended, entry, log_at(end_ms + 58 * MINUTE))
        self.assertEqual(spans, {"outage-1": FileSpan(end_ms - MINUTE, end_ms + MINUTE)})

    def test_a_begin_keeps_its_margin_when_the_cluster_gets_busy(self) -> None:
        entry = with_fields(new_entry(OPEN, b"", T), parts={BEGIN: FileSpan(T - MINUTE, T + 5_000)})
        busy = LogExtent(oldest_ms=T - 30 * MINUTE, now_ms=T + 20_000, reach_ms=MINUTE)
        self.assertEqual(spans_to_write(OPEN, entry, busy), {BEGIN: FileSpan(T - MINUTE, T + 20_000)})
        self.assertEqual(spans_to_write(OPEN, entry, replace(busy, oldest_ms=T - 30_000)), {})

    def test_a_merged_incident_keeps_its_files_and_gets_no_more(self) -> None:
        merged = replace(OPEN, open=False, to_ms=T + MINUTE, part_of="another")
        entry = with_fields(new_entry(merged, b"", T), parts={BEGIN: FileSpan(T - MINUTE, T + 5_000)})
        self.assertEqual(spans_to_write(merged, entry, log_at(T + MINUTE)), {})
        self.assertEqual(parts_to_keep(entry), entry.parts)

    def test_after_slow_saves_an_open_incident_waits_and_an_ended_one_does_not(self) -> None:
        entry = new_entry(OPEN, b"", T)
        slow = FileSpan(T, T + 10_000)
        self.assertFalse(is_due(OPEN, entry, log_at(T + 49_000), slow))
        self.assertTrue(is_due(OPEN, entry, log_at(T + 50_000), slow))
        self.assertTrue(is_due(replace(OPEN, open=False, to_ms=T), entry, log_at(T + 11_000), slow))


def incident_at(now_ms: int, outages: list[tuple[int, int]]) -> Incident:
    """Return an open incident with what is known of these outages at an instant."""
    ended = [(from_ms, to_ms) for from_ms, to_ms in outages if to_ms <= now_ms]
    lasting = [(from_ms, None) for from_ms, to_ms in outages if from_ms <= now_ms < to_ms]
    return replace(OPEN, impact=Impact(outages=(*ended, *lasting)))


def saved_parts(outages: list[tuple[int, int]], until_ms: int, reach_ms: int = 60 * MINUTE) -> dict[str, FileSpan]:
    """Save an open incident with these outages whenever it is due, and return its parts."""
    entry = new_entry(OPEN, b"", T)
    for now_ms in range(T, until_ms, 5_000):
        incident = incident_at(now_ms, outages)
        log = log_at(now_ms, reach_ms)
        if now_ms == T or is_due(incident, entry, log, FileSpan(0, 0)):
            parts = entry.parts | spans_to_write(incident, entry, log)
            entry = with_fields(entry, incident=incident, saved_ms=now_ms, parts=parts)
    return parts_to_keep(entry)


class OutageTests(SynchronousTestCase):
    def test_each_outage_in_the_middle_gets_a_file_with_a_minute_before_and_after_it(self) -> None:
        parts = saved_parts(
            [(T + 30 * MINUTE, T + 31 * MINUTE), (T + 150 * MINUTE, T + 155 * MINUTE)], T + 300 * MINUTE
        )
        self.assertEqual(
            parts,
            {
                BEGIN: FileSpan(T - MINUTE, T + 9 * MINUTE),
                "outage-1": FileSpan(T + 29 * MINUTE, T + 32 * MINUTE),
                "outage-2": FileSpan(T + 149 * MINUTE, T + 156 * MINUTE),
            },
        )

    def test_an_outage_that_the_begin_has_gets_no_file(self) -> None:
        for reach_ms in (MINUTE, 60 * MINUTE):
            self.assertEqual(list(saved_parts([(T + 2_000, T + 90 * MINUTE)], T + 89 * MINUTE, reach_ms)), [BEGIN])

    def test_an_outage_at_the_last_second_of_the_begin_gets_a_file(self) -> None:
        parts = saved_parts([(T + 9 * MINUTE - 1_000, T + 60 * MINUTE)], T + 70 * MINUTE)
        self.assertEqual(parts["outage-1"], FileSpan(T + 8 * MINUTE - 1_000, T + 18 * MINUTE - 1_000))
        self.assertEqual(len(parts), 3)

    def test_the_end_of_a_long_outage_gets_a_file(self) -> None:
        back_ms = T + 15 * MINUTE
        for reach_ms, margin_ms in ((MINUTE, 15_000), (60 * MINUTE, MINUTE)):
            parts = saved_parts([(T + 2_000, back_ms)], T + 30 * MINUTE, reach_ms)
            self.assertEqual(list(parts.values())[1:], [FileSpan(back_ms - margin_ms, back_ms + margin_ms)])

    def test_outages_in_quick_succession_share_files_and_none_is_left_out(self) -> None:
        for reach_ms, minutes, most_files in ((60 * MINUTE, 60, 8), (MINUTE, 8, 17)):
            outages = [(began, began + 10_000) for began in range(T, T + minutes * MINUTE, 30_000)]
            parts = saved_parts(outages, T + (minutes + 5) * MINUTE, reach_ms)
            self.assertLessEqual(len(parts), most_files)
            for began, ended in outages:
                self.assertTrue(any(span.contains(began) and span.contains(ended) for span in parts.values()), began)

    def test_the_number_of_files_is_limited(self) -> None:
        outages = [(began, began + 10_000) for began in range(T + 20 * MINUTE, T + 120 * MINUTE, 4 * MINUTE)]
        self.assertEqual(list(saved_parts(outages, T + 130 * MINUTE)), [BEGIN, *OUTAGES])

    def test_the_end_is_the_last_part_also_if_an_outage_lasts_as_long(self) -> None:
        parts = {END: FileSpan(5, 9), "outage-1": FileSpan(4, 9), BEGIN: FileSpan(1, 2)}
        self.assertEqual(with_fields(new_entry(OPEN, b"", T), parts=parts).parts_in_order, [BEGIN, "outage-1", END])
