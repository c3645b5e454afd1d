"""Tests of ``vizd.incident_file.content``: a file is only accepted if it is complete."""

import io

from twisted.trial.unittest import SynchronousTestCase

from tests.support.file_content import read_content
from tests.support.paths import NODE_CRASH
from vizd.incident_file.reader import IncidentReader


class ReadContentTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.file = NODE_CRASH.read_bytes()

    def test_a_complete_file_has_a_content(self) -> None:
        content = read_content(io.BytesIO(self.file))
        assert content is not None
        windows = [item for kind, item in IncidentReader(io.BytesIO(self.file)).items() if kind == "window"]
        self.assertEqual(
            (content.windows, content.events), (len(windows), sum(len(each["events"]) for each in windows))
        )
        self.assertEqual((content.from_ms, content.to_ms), (windows[0]["window_start"], windows[-1]["window_end"]))

    def test_an_incomplete_or_damaged_file_has_none(self) -> None:
        middle = len(self.file) // 2
        damaged = self.file[:middle] + b"?" + self.file[middle + 1 :]
        for wrong in (b"", self.file[:middle], self.file[:-1], damaged, b"something else"):
            self.assertIsNone(read_content(io.BytesIO(wrong)))
