"""Tests of ``vizd.archive.plan`` and ``vizd.archive.catalog``."""

from dataclasses import replace

from msgspec.structs import replace as with_fields
from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.logged_cluster import LoggedCluster
from vizd.archive.catalog import BEGIN, END, NAME, Catalog, Span, new_entry
from vizd.archive.plan import Available, is_due, spans_to_write
from vizd.incidents.incident import Incident

MINUTE = 60_000
T = 1_000 * MINUTE
OPEN = Incident("node-dead.node-2.7", "critical", "Node 2 died.", "", "node-dead", True, T, None)


def log_at(now_ms: int, reach_ms: int = 60 * MINUTE) -> Available:
    return Available(now_ms - reach_ms, now_ms, reach_ms)


class PlanTests(SynchronousTestCase):
    def test_an_old_long_incident_gets_its_begin_and_its_end(self) -> None:
        ended = replace(OPEN, open=False, to_ms=T + 30 * MINUTE)
        spans = spans_to_write(ended, new_entry(ended, b"", T), log_at(T + 50 * MINUTE))
        self.assertEqual(spans, {BEGIN: Span(T - MINUTE, T + 9 * MINUTE), END: Span(T + 25 * MINUTE, T + 31 * MINUTE)})

    def test_a_begin_is_not_replaced_by_one_that_lacks_its_first_seconds(self) -> None:
        entry = with_fields(new_entry(OPEN, b"", T), parts={BEGIN: Span(T - 15_000, T + 30_000)})
        self.assertEqual(spans_to_write(OPEN, entry, log_at(T + 45_000, MINUTE)), {BEGIN: Span(T - 15_000, T + 45_000)})
        self.assertEqual(spans_to_write(OPEN, entry, log_at(T + 46_000, MINUTE)), {})

    def test_after_slow_saves_an_open_incident_waits_and_an_ended_one_does_not(self) -> None:
        entry, slow = new_entry(OPEN, b"", T), Span(T, T + 10_000)
        self.assertEqual([is_due(OPEN, entry, log_at(T + each), slow) for each in (49_000, 50_000)], [False, True])
        self.assertTrue(is_due(replace(OPEN, open=False, to_ms=T), entry, log_at(T + 11_000), slow))


class CatalogTests(SynchronousTestCase):
    def test_any_id_gives_a_safe_name(self) -> None:
        for name in ("../../etc/passwd", "a\0b\n", "ü" * 999, "CON"):
            self.assertRegex(new_entry(replace(OPEN, id=name), b"", T).name, rf"\A{NAME}\Z")

    def test_the_oldest_are_deleted_for_their_age_the_size_and_the_number(self) -> None:
        catalog = Catalog(LoggedCluster().folds.incidents)
        catalog.usage = {"c": (3, 10), "a": (1, 10), "b": (2, 10)}
        self.assertEqual([catalog.to_delete(*each) for each in ((1, 30), (2, 30), (0, 19))], [[], ["a"], ["a", "b"]])
        catalog.MAX_ENTRIES = 2
        self.assertEqual(catalog.to_delete(0, 30), ["a"])
