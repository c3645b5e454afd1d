"""Tests of ``vizd.legacy.export``: the export from a daemon that cannot make the file itself."""

import asyncio
import io
import json
import threading
import urllib.request
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.processes.daemon import Daemon
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.incident_file.content import Exported
from vizd.incident_file.export import export


class OldDaemon(ThreadingHTTPServer):
    """A proxy that makes a daemon look like one without ``/api/export``.

    :ivar trims_left: so many further requests for the state find that the log has just deleted its oldest window.
    """

    def __init__(self, daemon: Daemon) -> None:
        super().__init__(("127.0.0.1", 0), OldDaemonHandler)
        self.daemon_url = f"http://127.0.0.1:{daemon.http_port}"
        self.trims_left = 0


class OldDaemonHandler(BaseHTTPRequestHandler):
    server: OldDaemon

    def do_GET(self) -> None:
        if self.path.startswith("/api/export"):
            self.refuse(HTTPStatus.NOT_FOUND, "not_found")
        elif self.path.startswith("/api/state") and self.server.trims_left:
            self.server.trims_left -= 1
            self.refuse(HTTPStatus.GONE, "gone")
        else:
            headers = {"Accept": self.headers["Accept"]}
            request = urllib.request.Request(self.server.daemon_url + self.path, headers=headers)
            with urllib.request.urlopen(request) as answer:
                self.answer(answer.status, answer.read())

    def refuse(self, status: HTTPStatus, code: str) -> None:
        self.answer(status, json.dumps({"error": {"code": code, "message": status.phrase}}).encode())

    def answer(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        """Log nothing."""


class TrimmedLogTests(SynchronousTestCase):
    """The log deletes its oldest window while an export starts there."""

    def setUp(self) -> None:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        node = daemon.publisher(1, "one")
        self.addCleanup(node.close)
        node.send([event_of(event_json("Swim.Alive", ts=1, node=1))])
        node.wait_stored()

        self.old_daemon = OldDaemon(daemon)
        threading.Thread(target=self.old_daemon.serve_forever, daemon=True).start()
        self.addCleanup(self.old_daemon.server_close)
        self.addCleanup(self.old_daemon.shutdown)

    async def export(self) -> Exported:
        async with Api(f"http://127.0.0.1:{self.old_daemon.server_port}") as api:
            return await export(api, io.BytesIO())

    def test_the_export_tries_five_times_to_start_at_the_next_window(self) -> None:
        self.old_daemon.trims_left = 4
        self.assertEqual(asyncio.run(self.export()).events, 1)
        self.assertEqual(self.old_daemon.trims_left, 0)

        self.old_daemon.trims_left = 5
        error = self.assertRaises(DaemonError, asyncio.run, self.export())
        self.assertEqual(error.status, HTTPStatus.GONE)
