"""Tests of ``vizd.web.opened_files``."""

from msgspec.structs import replace
from twisted.internet.defer import ensureDeferred

from tests.support.web.archive_case import ArchiveCase
from vizd.diagnosis.archive.catalog import FileSpan
from vizd.web import opened_files


class LimitTests(ArchiveCase):
    def test_waiting_requests_get_a_running_file_although_only_one_file_fits(self) -> None:
        self.patch(opened_files, "_MAX_BYTES", 1)
        _, _, name = self.outage(5).rpartition("/")
        _, first = self.archive.catalog.find(name)
        part = first.last_part
        # With another span, the part counts as another file.
        second = replace(first, parts={part: FileSpan(0, 1)})
        requests = [ensureDeferred(self.files.open(entry, part)) for entry in (first, second, first)]
        for request in requests:
            request.addCallback(lambda file: bool(file.running))
        self.served.clock.advance(0)
        self.assertEqual([self.successResultOf(request) for request in requests], [True] * 3)
