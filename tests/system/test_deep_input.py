"""Deeply nested input is refused with a reason, or its unknown part is ignored.

The decoders read about 25,000 levels. Below that limit, it is the code after them that can fail.
"""

import asyncio
import gzip
import http.client
import json
from pathlib import Path

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from tests.support.ports import reserved_port
from tests.support.processes.daemon import TIMEOUT_S, Daemon, hear
from tests.support.tokens import token_named
from tests.support.web.scripted_daemon import serve_once
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.subscription import Subscription, SubscriptionState
from vizd.config.parsers import thresholds_file
from vizd.incident_file.chunks import DamagedPart, Head, read_chunks, write_chunk, write_file_header

DEPTHS = (2_000, 20_000, 28_000, 200_000)


def nested(depth: int) -> str:
    return "[" * depth + "]" * depth


def packed(depth: int) -> bytes:
    return b"\x91" * depth + b"\x00"


class DeepInputTests(SynchronousTestCase):
    def file_with(self, content: bytes) -> Path:
        path = Path(self.mktemp()).absolute()
        path.write_bytes(content)
        return path

    def test_a_daemon_refuses_requests_and_messages_and_goes_on(self) -> None:
        token = token_named("operator")
        daemon = Daemon(f"--operator-token-file={self.file_with(f'{token} Ana'.encode())}")
        self.addCleanup(daemon.kill)
        for depth in DEPTHS[:3]:
            connection = http.client.HTTPConnection("127.0.0.1", daemon.http_port, timeout=TIMEOUT_S)
            self.addCleanup(connection.close)
            body = f'{{"duration_ms":1000,"nodes":{nested(depth)}}}'
            connection.request("POST", "/api/silences", body, {"Authorization": f"Bearer {token}"})
            self.assertIn(connection.getresponse().status, (400, 413))
            with daemon.watch() as ws:
                for key in ("nodes", "types", "data"):
                    ws.send(f'{{"type":"filter","shards":"x","{key}":{nested(depth)}}}')
                    while (answer := hear(ws))["type"] != "error":
                        pass
                    self.assertLess(len(answer["message"]), 300)
                ws.send(b"\x82\xa4type\xa6filter\xa5nodes" + packed(depth))
                while hear(ws)["type"] != "error":
                    pass
        self.assertFalse(daemon.has_said("Traceback"))

    def test_a_length_of_thousands_of_digits_is_a_bad_request(self) -> None:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        self.assertEqual(daemon.get("/health", **{"Content-Length": "9" * 5_000})[0], 400)

    def test_a_daemon_starts_with_such_files_in_its_data_directory(self) -> None:
        directory = Path(self.mktemp()).absolute()
        (directory / "incidents").mkdir(parents=True)
        content = f'{{"format":2,"more":{nested(200_000)}}}'.encode()
        (directory / "notifications.json").write_bytes(content)
        (directory / "incidents" / "deleted.json.gz").write_bytes(gzip.compress(content))
        (directory / "incidents" / "20270101T000000Z-abc.entry.json.gz").write_bytes(gzip.compress(content))
        receivers = self.file_with(f"json://127.0.0.1:{reserved_port()}".encode())
        daemon = Daemon(f"--data-dir={directory}", f"--notify-file={receivers}")
        self.addCleanup(daemon.kill)
        daemon.wait_for("notifications.json is kept as")
        self.assertEqual(daemon.get("/api/incidents")[0], 200)
        self.assertFalse(daemon.has_said("Traceback"))

    def test_a_file_of_thresholds_is_refused(self) -> None:
        # The last one is the deepest that such a file has room for.
        for depth in (*DEPTHS[:3], 32_000):
            for text in (nested(depth), f'{{"node-silent": {{"after_s": {nested(depth)}}}}}'):
                error = self.assertRaises(ValueError, thresholds_file, str(self.file_with(text.encode())))
                self.assertRegex(str(error), r"\[\[\[|nested too deeply")

    def test_such_a_chunk_of_an_incident_file_is_damaged(self) -> None:
        for depth in DEPTHS:
            with self.file_with(b"").open("w+b") as file:
                write_file_header(file)
                write_chunk(file, Head(number=0, kind="windows"), [{"events": [msgspec.Raw(packed(depth))]}])
                file.seek(0)
                [chunk] = read_chunks(file)
            self.assertIsInstance(chunk, DamagedPart)
            self.assertIn("nested too deeply", repr(chunk))

    def test_the_client_refuses_such_an_answer_and_such_a_message(self) -> None:
        async def request_stats(port: int) -> None:
            async with Api(f"http://127.0.0.1:{port}") as api:
                await api.stats()

        for depth in DEPTHS:
            body = nested(depth) if depth < 100_000 else json.dumps({"error": 0}).replace("0", nested(depth))
            for status in (200, 500):
                answer = f"HTTP/1.1 {status} X\r\nContent-Length: {len(body)}\r\n\r\n{body}"
                self.assertRaises(DaemonError, asyncio.run, request_stats(serve_once(self, answer.encode())))
        state = SubscriptionState(Subscription())
        for frame in (f'{{"more":{nested(200_000)}}}', b"\x81\xa4more" + packed(200_000)):
            self.assertRaises(ValueError, state.receive, frame)
