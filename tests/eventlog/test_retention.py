"""Tests of ``Retention`` in ``vizd.eventlog.base_log``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.eventlog.base_log import Retention


class RetentionTests(SynchronousTestCase):
    def test_windows_are_trimmed_when_they_are_too_old_or_the_log_is_too_large(self) -> None:
        retention = Retention(max_age_ms=1_000, max_bytes=500)
        for end_ms, memory_bytes, reason in (
            (4_000, 500, None),
            (3_999, 500, "age"),
            (4_000, 501, "size"),
            (3_999, 501, "age"),
        ):
            found = retention.reason_to_trim(end_ms, newest_end_ms=5_000, memory_bytes=memory_bytes)
            self.assertEqual(found, reason, (end_ms, memory_bytes))
