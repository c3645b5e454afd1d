"""Tests of ``vizd.legacy.export``: the export from a daemon that cannot make the file itself."""

import asyncio
import io
import json
import threading
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.processes.daemon import Daemon
from vizd.client.api import Api
from vizd.incident_file.content import Exported
from vizd.incident_file.export import export


class TrimmedLogTests(SynchronousTestCase):
    """The log deletes its oldest window while an export begins there."""

    def daemon_with_trimmed_window(self, times: int) -> str:
        """Return the URL of a daemon whose first ``times`` answers to ``/api/state`` are 410."""
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        node = daemon.publisher(1, "one")
        self.addCleanup(node.close)
        node.send([event_of(event_json("Swim.Alive", ts=1, node=1))])
        node.wait_stored()
        left = [times]

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                if self.path.startswith("/api/state") and left[0]:
                    left[0] -= 1
                    status, body = 410, json.dumps({"error": {"code": "gone", "message": "before the buffer"}}).encode()
                else:
                    url, accept = f"http://127.0.0.1:{daemon.http_port}{self.path}", self.headers["Accept"]
                    with urllib.request.urlopen(urllib.request.Request(url, headers={"Accept": accept})) as answer:
                        status, body = answer.status, answer.read()
                self.send_response(status)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_: object) -> None:
                """Log nothing."""

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"

    def test_the_export_begins_at_the_next_window(self) -> None:
        url = self.daemon_with_trimmed_window(2)

        async def work() -> Exported:
            async with Api(url) as api:
                return await export(api, io.BytesIO())

        self.assertEqual(asyncio.run(work()).events, 1)
