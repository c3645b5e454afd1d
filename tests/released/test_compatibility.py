"""Tests of the rules by which the names of a release are compared with the current ones."""

from twisted.trial.unittest import SynchronousTestCase

from tests.released.compatibility import breaking_changes

REQUESTS = (("http", "GET /api/history?from"), ("websocket", "/ws/events?max_kbps"), ("websocket", "history.from_ms"))
ANSWERS = (("http", "History.log_from_ms"), ("websocket", "history_end.from_ms"))
WIDER_THAN_INTEGER = ("number", "integer or string", "integer, optional")


def is_break(subject: str, name: str, before: str, now: str | None, version: str = "1.3.0") -> bool:
    """:param now: ``None``: the name is missing."""
    current = {} if now is None else {name: now}
    return any(breaking_changes(version, {subject: {name: before}}, {subject: current}))


class CompatibilityTests(SynchronousTestCase):
    def test_a_request_may_accept_more_but_not_less(self) -> None:
        for subject, name in REQUESTS:
            for wider in WIDER_THAN_INTEGER:
                self.assertFalse(is_break(subject, name, before="integer", now=wider), (name, wider))
                self.assertTrue(is_break(subject, name, before=wider, now="integer"), (name, wider))

    def test_an_answer_may_not_change_its_type(self) -> None:
        for subject, name in ANSWERS:
            self.assertFalse(is_break(subject, name, before="integer", now="integer"), name)
            for wider in WIDER_THAN_INTEGER:
                self.assertTrue(is_break(subject, name, before="integer", now=wider), (name, wider))
                self.assertTrue(is_break(subject, name, before=wider, now="integer"), (name, wider))

    def test_no_name_may_be_missing(self) -> None:
        for subject, name in (*REQUESTS, *ANSWERS):
            self.assertTrue(is_break(subject, name, before="integer", now=None), name)

    def test_a_correction_covers_only_its_names_in_its_release(self) -> None:
        field = "StatsClient.filter.types[]"
        self.assertFalse(is_break("http", f"{field}=-Wal.Fsync", before="value", now=None, version="1.4.0"))
        self.assertTrue(is_break("http", f"{field}=-Wal.Fsync", before="value", now=None, version="1.3.0"))
        self.assertTrue(is_break("http", f"{field}=Wal", before="value", now=None, version="1.4.0"))
