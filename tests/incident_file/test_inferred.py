"""Tests of ``vizd.incident_file.inferred``: the coverage of a file that has no folds."""

import io

from twisted.trial.unittest import SynchronousTestCase

from tests.support.web.served_log import serve_file
from vizd.incident_file.chunks import Head, write_chunk, write_file_header


def window_at(start_ms: int) -> dict[str, object]:
    event = {"ts": start_ms, "node": 1, "event": {"type": "Swim", "data": {"node": 1, "kind": "Alive"}}}
    return {"window_start": start_ms, "window_end": start_ms + 1_000, "events": [event]}


class LossTests(SynchronousTestCase):
    def test_a_loss_of_unknown_size_is_recorded_from_its_gap(self) -> None:
        lost = [{"from_ms": 11_000, "to_ms": 15_000, "events": None}]
        windows = [window_at(10_000), {"gap": {"reason": "corrupt"}}, window_at(15_000)]
        file = io.BytesIO()
        write_file_header(file)
        write_chunk(file, Head(number=0, kind="coverage"), [{"nodes": [{"node": 1, "name": "a", "lost": lost}]}])
        write_chunk(file, Head(number=1, kind="windows"), windows)
        [node] = serve_file(file.getvalue()).json("/api/coverage")["nodes"]
        self.assertEqual(node["lost"], lost)
