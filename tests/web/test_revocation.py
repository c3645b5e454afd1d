"""WebSockets and long answers end when their token is revoked."""

from pathlib import Path

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase
from twisted.web.server import NOT_DONE_YET, Request

from tests.support.processes.daemon import TIMEOUT_S, Daemon, close_of, hear
from tests.support.tokens import both_ports, token_named
from tests.support.web.memory_http import Browser
from tests.support.web.parts import some_parts
from vizd.access.token_holders import CHECK_EVERY_S, REVOKED
from vizd.access.tokens import REVOKE_AFTER_S, TokenFile
from vizd.schema.openapi import Operation
from vizd.web.admission import Admission
from vizd.web.api_endpoint import PacedEndpoint
from vizd.web.parts import DaemonParts
from vizd.web.responses import PacedResponse
from vizd.web.scheduling import ReadScheduler
from vizd.web.site import Root, with_gzip
from vizd.web.websocket.protocol import SUBPROTOCOL

REMOVED, KEPT = token_named("removed"), token_named("kept")


class _Waiting(PacedEndpoint[DaemonParts]):
    """Writes the parameter ``start``, and ends its answers when the test says so."""

    operation = Operation(path="/long", name="long", summary="A long answer")
    is_costly = False

    def __init__(self, parts: DaemonParts) -> None:
        super().__init__(parts)
        self.ends: list[Deferred[None]] = []

    def get(self, request: Request) -> int:
        self.start_response(request)
        self.run_response(request, self._write(request))
        return NOT_DONE_YET

    async def _write(self, request: Request) -> None:
        paced = PacedResponse(request, self.parts.read_scheduler)
        paced.write(b"".join(request.args.get(b"start", [])))
        self.ends.append(Deferred())
        await self.ends[-1]
        paced.finish(b"end")


class AnswerTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.path = Path(self.mktemp())
        self.path.write_text(f"{REMOVED}\n{KEPT}\n")
        self.tokens = TokenFile(self.path, self.clock.seconds)
        admission = Admission(tokens=self.tokens)
        self.endpoint = _Waiting(some_parts(admission, read_scheduler=ReadScheduler(self.clock, self.clock.seconds)))
        self.root = Root(admission)
        self.root.add_endpoint("/long", with_gzip(self.endpoint))

    def ask(self, target: str, token: str) -> Browser:
        browser = Browser(self.root)
        browser.ask(target, Authorization=f"Bearer {token}")
        return browser

    def revoke(self) -> None:
        self.path.write_text(KEPT)
        for seconds in (REVOKE_AFTER_S, CHECK_EVERY_S):
            self.tokens.reload()
            self.clock.advance(seconds)

    def test_a_download_is_aborted_and_that_of_another_token_continues(self) -> None:
        removed, kept = self.ask("/long?start=a", REMOVED), self.ask("/long?start=a", KEPT)
        self.revoke()
        self.assertTrue(removed.transport.aborted)
        self.assertFalse(removed.heard().is_whole)
        self.endpoint.ends[1].callback(None)
        self.assertEqual(kept.heard().body, b"aend")
        self.assertEqual(self.clock.getDelayedCalls(), [], "no timer runs while no answer is open")

    def test_a_request_that_still_waits_is_refused_with_the_reason(self) -> None:
        browser = self.ask("/long", REMOVED)
        self.revoke()
        answer = browser.heard()
        self.assertEqual((answer.status, answer.json["error"]), (401, {"code": "UNAUTHENTICATED", "message": REVOKED}))


class WebSocketTests(SynchronousTestCase):
    def test_those_of_a_removed_token_are_closed_with_the_reason_and_another_stays_open(self) -> None:
        path = Path(self.mktemp())
        path.write_text(f"{REMOVED}\n{KEPT}\n")
        daemon = Daemon(*both_ports(path))
        self.addCleanup(daemon.kill)
        program = self.enterContext(daemon.watch(additional_headers={"Authorization": f"Bearer {REMOVED}"}))
        page = self.enterContext(daemon.watch(subprotocols=[SUBPROTOCOL, f"bearer.{REMOVED}"]))
        kept = self.enterContext(daemon.watch(subprotocols=[SUBPROTOCOL, f"bearer.{KEPT}"]))
        path.write_text(KEPT)
        daemon.wait_for("close code 4001")
        for ws in (program, page):
            self.assertEqual(close_of(ws)[1:], (4001, REVOKED))
        self.assertEqual(hear(kept)["type"], "connected")
        self.assertTrue(kept.ping().wait(TIMEOUT_S))
