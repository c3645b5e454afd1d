"""``Crowd`` and the raw loop in their own processes: the crowd counts what the loop sends."""

import time
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from bench.speed.crowd import Crowd
from bench.speed.servers import Unavailable, reference

PAYLOAD = b'{"type":"batch","data":{"window_start":1,"window_end":2,"events":[' + b" " * 10_000 + b"]}}"
"""``window_end`` is replaced with a time of 13 digits."""
SENT_BYTES = len(PAYLOAD) + 12


class CrowdTests(SynchronousTestCase):
    """``Crowd`` and ``references.raw_loop``."""

    def test_each_frame_is_counted_once_with_its_lateness(self) -> None:
        frame = Path(self.mktemp())
        frame.write_bytes(PAYLOAD)
        crowd = Crowd()
        self.addCleanup(crowd.kill)
        began_ms = time.time() * 1_000
        with reference("raw_loop", "raw loop", f"--frame={frame}", "--per-second=50") as server:
            crowd.connect(server.port, [""] * 7)
            counts = crowd.over(0.5)
            while min(counts.batches) < 5:  # The machine may be busy.
                counts = crowd.over(0.5)
            self.assertEqual(counts.size_bytes, sum(counts.batches) * SENT_BYTES)
            self.assertLessEqual(max(counts.batches) - min(counts.batches), 1)
            self.assertEqual((counts.gaps, counts.closed), (0, 0))
            self.assertTrue(all(-1 <= each <= time.time() * 1_000 - began_ms for each in counts.late_ms))
            self.assertGreater(server.cpu_s, 0)
            crowd.leave()

    def test_connecting_without_a_server_fails(self) -> None:
        crowd = Crowd()
        self.addCleanup(crowd.kill)
        self.assertRaises(RuntimeError, crowd.connect, 1, [""])

    def test_a_reference_that_does_not_start_reports_the_reason(self) -> None:
        with self.assertRaises(Unavailable) as caught, reference("raw_loop", "raw loop", "--frame=no-such-file"):
            pass
        self.assertIn("no-such-file", str(caught.exception))
