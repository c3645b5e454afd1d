"""Tests of ``vizd.incident_file.export``, with answers that no daemon should give."""

import asyncio
import io

from twisted.trial.unittest import SynchronousTestCase

from tests.support.web.scripted_daemon import ScriptedDaemon
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.incident_file.chunks import Head, write_chunk, write_file_header
from vizd.incident_file.export import export


async def export_from(url: str) -> None:
    async with Api(url) as api:
        await export(api, io.BytesIO())


class InvalidAnswerTests(SynchronousTestCase):
    def test_an_invalid_header_or_end_is_an_error_that_names_the_daemon(self) -> None:
        for kind, items in (("header", []), ("header", [{}]), ("header", [5]), ("end", [{"windows": 1}])):
            answer = io.BytesIO()
            write_file_header(answer)
            write_chunk(answer, Head(number=0, kind=kind), items)
            daemon = ScriptedDaemon(self, export=[answer.getvalue()])
            error = self.assertRaises(DaemonError, asyncio.run, export_from(daemon.url))
            self.assertIn(f"{daemon.url}: the answer cannot be read", str(error))
