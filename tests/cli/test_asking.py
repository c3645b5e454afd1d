"""The waiting loop of ``ok-to-stop`` and ``open-shards``, with a server that has the answers of a test."""

import contextlib
import json
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from click.testing import CliRunner, Result
from twisted.trial.unittest import SynchronousTestCase

from vizd.cli import asking
from vizd.cli.commands.ok_to_stop import ok_to_stop
from vizd.cli.commands.open_shards import open_shards

type Reply = Callable[[BaseHTTPRequestHandler], None]


def whole(body: object, status: int = 200) -> Reply:
    def reply(handler: BaseHTTPRequestHandler) -> None:
        handler.send_response(status)
        handler.end_headers()
        handler.wfile.write(json.dumps(body).encode())

    return reply


def shards(opened: list[int]) -> Reply:
    return whole({"node": 1, "name": "db-1", "label": "db-1", "in_use": [0], "open": opened, "doubt": None})


NOT_FOUND = whole({"error": {"code": "not_found", "message": "'db-1' is not a member"}}, status=404)


class AskingTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.patch(asking, "_INTERVAL_S", 0)
        self.ended = threading.Event()
        self.addCleanup(self.ended.set)

    def serve(self, *replies: Reply) -> str:
        """Return the URL of a daemon with these replies, of which the last is repeated. It is also the node's port."""
        remaining = list(replies)

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                reply = whole({"node_id": "db-1", "total_shards": 1})
                if self.path.startswith("/api/"):
                    reply = remaining.pop(0) if len(remaining) > 1 else remaining[0]
                with contextlib.suppress(ConnectionError):
                    reply(self)

            def log_message(self, *_: object) -> None:
                """Log nothing."""

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"

    def trickle(self, handler: BaseHTTPRequestHandler) -> None:
        """Send a byte again and again, for a minute at most."""
        handler.send_response(200)
        handler.end_headers()
        for _ in range(1_200):
            handler.wfile.write(b" ")
            if self.ended.wait(0.05):
                return

    def open_shards(self, *replies: Reply, wait: str = "2m") -> Result:
        url = self.serve(*replies)
        return CliRunner().invoke(open_shards, ["db-1", "--url", url, "--http", url, "--wait", wait])

    def test_open_shards_waits_for_a_node_that_a_restarted_daemon_does_not_know_yet(self) -> None:
        result = self.open_shards(shards([]), NOT_FOUND, NOT_FOUND, shards([0]))
        self.assertEqual((result.exit_code, result.stdout), (0, "db-1 has 1 shard open\n"))
        self.assertEqual(result.stderr.count("is not a member"), 1)

    def test_an_unknown_node_is_final_in_the_first_question(self) -> None:
        result = self.open_shards(NOT_FOUND, shards([0]))
        self.assertEqual(result.exit_code, 1)
        self.assertIn("is not a member", result.stderr)

    def test_an_answer_that_trickles_in_does_not_outlast_the_wait(self) -> None:
        self.patch(asking, "QUESTION_TIMEOUT_S", 0.5)
        stopping = CliRunner().invoke(ok_to_stop, ["db-1", "--url", self.serve(self.trickle), "--wait", "1s"])
        opening = self.open_shards(self.trickle, wait="1s")
        self.assertEqual((stopping.exit_code, opening.exit_code), (3, 1))
        for result in (stopping, opening):
            self.assertEndsWith(result.stderr, "vizctl: the answer is not complete after 0.5 s\n")

    def test_an_answer_with_a_wrong_type_or_number_is_an_error_and_further_fields_pass(self) -> None:
        stop = {"answer": "yes", "reason": "r", "shards": [], "advice": [], "can_become_yes": True, "at_ms": 1}
        result = CliRunner().invoke(ok_to_stop, ["--url", self.serve(whole(stop | {"new": 1})), "--json"])
        self.assertEqual((result.exit_code, json.loads(result.stdout)["new"]), (0, 1))
        for wrong, place in (({"answer": None}, "$.answer"), ({"shards": [-1]}, "$.shards[0]")):
            result = CliRunner().invoke(ok_to_stop, ["--url", self.serve(whole(stop | wrong))])
            self.assertEqual(result.exit_code, 3)
            self.assertIn(place, result.stderr)
