"""Tests of ``vizd.diagnosis.archive.catalog``: the names of entries, and which of them are deleted."""

from dataclasses import replace

from twisted.trial.unittest import SynchronousTestCase

from tests.support.folds.logged_cluster import LoggedCluster
from tests.support.notifications import opened
from vizd.diagnosis.archive.catalog import NAME, Catalog, Usage, new_entry
from vizd.diagnosis.incidents.incident import Acknowledgement


class CatalogTests(SynchronousTestCase):
    def test_any_id_gives_a_safe_name(self) -> None:
        for incident_id in ("../../etc/passwd", "a\0b\n", "ü" * 999, "CON"):
            entry = new_entry(opened(incident_id), epoch=b"", now_ms=0)
            self.assertRegex(entry.name, rf"\A{NAME}\Z")

    def test_nobody_works_on_an_incident_that_the_log_has_lost(self) -> None:
        incident = replace(opened("x"), acknowledgement=Acknowledgement("Ana", at_ms=1, until_ms=2))
        self.assertIsNone(new_entry(incident, epoch=b"", now_ms=0).archived_incident().acknowledgement)

    def test_the_oldest_are_deleted_for_their_age_the_size_and_the_number(self) -> None:
        catalog = Catalog(LoggedCluster().folds.incidents)
        catalog.usage = {
            "c": Usage(saved_ms=3, size_bytes=10),
            "a": Usage(saved_ms=1, size_bytes=10),
            "b": Usage(saved_ms=2, size_bytes=10),
        }
        self.assertEqual(catalog.to_delete(before_ms=1, max_bytes=30), [])
        self.assertEqual(catalog.to_delete(before_ms=2, max_bytes=30), ["a"])
        self.assertEqual(catalog.to_delete(before_ms=0, max_bytes=19), ["a", "b"])
        catalog.MAX_ENTRIES = 2
        self.assertEqual(catalog.to_delete(before_ms=0, max_bytes=30), ["a"])

    def test_an_entry_that_does_not_fit_displaces_no_older_one(self) -> None:
        catalog = Catalog(LoggedCluster().folds.incidents)
        catalog.usage = {"old": Usage(saved_ms=1, size_bytes=10), "large": Usage(saved_ms=2, size_bytes=100)}
        self.assertEqual(catalog.to_delete(before_ms=0, max_bytes=99), ["large"])
        self.assertEqual(catalog.to_delete(before_ms=0, max_bytes=100), ["old"])
        catalog.usage["new"] = Usage(saved_ms=3, size_bytes=10)
        self.assertEqual(catalog.to_delete(before_ms=0, max_bytes=100), ["large"])
