"""The redirects that ``Subscriber`` follows. ``.ci/run`` also runs this with the lowest version of ``websockets``."""

import asyncio
import contextlib
import re
import ssl
import threading
from pathlib import Path
from typing import Any

from twisted.trial.unittest import SynchronousTestCase
from websockets.exceptions import ConnectionClosed
from websockets.http11 import Request, Response
from websockets.sync.server import ServerConnection, serve

from tests.support.certificates import Authority
from tests.support.web.scripted_daemon import serve_once
from vizd.client.errors import DaemonError
from vizd.client.messages import Disconnected, Message, Pong
from vizd.client.subscriber import Subscriber
from vizd.client.subscription import Subscription

ACCEPT = 101
PONG = Pong(timestamp_ms=7)
BEARER = "Bearer secret"


class Server:
    """Sends ``message``, by default ``PONG``, on each WebSocket that it accepts, and then closes it.

    :ivar answers: for each further request, a status or the location of a redirect. The last one is repeated.
    :ivar paths: the path of each request so far.
    :ivar queries: the query of each.
    :ivar tokens: the ``Authorization`` header of each.
    """

    def __init__(self, case: SynchronousTestCase, *answers: int | str, tls: ssl.SSLContext | None = None) -> None:
        self.answers = list(answers)
        self.message = '{"type":"pong","timestamp_ms":7}'
        self.paths: list[str] = []
        self.queries: list[str] = []
        self.tokens: list[str | None] = []
        server = serve(self._send_message, "127.0.0.1", 0, process_request=self._answer, ssl=tls)
        self.port = server.socket.getsockname()[1]
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}"
        self.endpoint = self.url.replace("http", "ws") + "/ws/events"
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        case.addCleanup(thread.join)
        case.addCleanup(server.shutdown)

    def _answer(self, connection: ServerConnection, request: Request) -> Response | None:
        path, _, query = request.path.partition("?")
        self.paths.append(path)
        self.queries.append(query)
        self.tokens.append(request.headers.get("Authorization"))
        answer = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        if answer == ACCEPT:
            return None
        if isinstance(answer, int):
            return connection.respond(answer, "")
        redirect = connection.respond(302, "")
        redirect.headers["Location"] = answer
        return redirect

    def _send_message(self, connection: ServerConnection) -> None:
        # A client that has lost its filter closes the connection at once.
        with contextlib.suppress(ConnectionClosed):
            connection.send(self.message)


def read(server: Server, count: int = 1, **options: Any) -> list[Message]:
    """Return the first ``count`` messages of a ``Subscriber`` with these options."""

    async def subscribe() -> list[Message]:
        async with asyncio.timeout(60), Subscriber(server.url, **options) as stream:
            messages = aiter(stream)
            return [await anext(messages) for _ in range(count)]

    return asyncio.run(subscribe())


class FollowTests(SynchronousTestCase):
    def test_any_path_of_the_same_server_gets_the_token(self) -> None:
        # An empty location means the same URL.
        for location, path in (("/stream", "/stream"), ("events/", "/ws/events/"), ("", "/ws/events")):
            server = Server(self, location, ACCEPT)
            self.assertEqual(read(server, token="secret"), [PONG])
            self.assertEqual(server.paths, ["/ws/events", path])
            self.assertEqual(server.tokens, [BEARER, BEARER])

    def test_another_port_gets_no_token_even_after_its_own_redirect(self) -> None:
        other = Server(self, "/stream", ACCEPT)
        self.assertEqual(read(Server(self, other.endpoint), token="secret"), [PONG])
        self.assertEqual(other.tokens, [None, None])

    def test_another_host_gets_no_token(self) -> None:
        server = Server(self)
        server.answers = [f"ws://localhost:{server.port}/ws/events", ACCEPT]
        self.assertEqual(read(server, token="secret"), [PONG])
        self.assertEqual(server.tokens, [BEARER, None])

    def test_the_stream_continues_with_its_token_after_a_maintenance_page(self) -> None:
        maintenance = Server(self, 503)
        server = Server(self, ACCEPT, f"ws://127.0.0.1:{maintenance.port}/maintenance", ACCEPT)
        messages = read(server, 4, token="secret")
        self.assertEqual([type(message) for message in messages], [Pong, Disconnected, Disconnected, Pong])
        self.assertIn("status 503", messages[2].reason)
        self.assertEqual(server.tokens, [BEARER] * 3)


class QueryTests(SynchronousTestCase):
    SUBSCRIPTION = Subscription(types=["raft", "swim"], state="none")
    QUERY = "types=raft,swim&state=false"

    def last_query(self, *locations: str) -> str:
        """Return the query of the request that follows these redirects."""
        server = Server(self, *locations, ACCEPT)
        read(server, subscription=self.SUBSCRIPTION)
        return server.queries[-1]

    def test_a_target_without_a_query_gets_ours(self) -> None:
        for location in ("/stream", "/stream?", "/stream#"):
            self.assertEqual(self.last_query(location), self.QUERY)

    def test_a_target_keeps_its_own_parameters_and_gets_those_that_it_lacks(self) -> None:
        for own, expected in (
            ("key=a%2fb+c&flag", f"key=a%2fb+c&flag&{self.QUERY}"),
            ("state=once", "state=once&types=raft,swim"),
            ("types=", f"types=&{self.QUERY}"),
            (self.QUERY, self.QUERY),
        ):
            self.assertEqual(self.last_query(f"/stream?{own}"), expected)

    def test_a_second_target_gets_our_parameters_and_not_those_of_the_first(self) -> None:
        self.assertEqual(self.last_query("/first?key=secret&state=once", "/second"), self.QUERY)

    def test_after_a_reconnect_the_target_gets_the_position(self) -> None:
        server = Server(self, "/stream", ACCEPT, "/stream", ACCEPT)
        server.message = '{"type":"position","position":"here"}'
        read(server, 3, subscription=self.SUBSCRIPTION)
        self.assertEqual(server.paths[-1], "/stream")
        self.assertEqual(server.queries[-1], f"{self.QUERY}&position=here")


class QueryRemover(Server):
    """Redirects each request that has a query to its path."""

    def _answer(self, connection: ServerConnection, request: Request) -> Response | None:
        path, _, query = request.path.partition("?")
        self.answers = [path if query else ACCEPT]
        return super()._answer(connection, request)


class RemovedQueryTests(SynchronousTestCase):
    def test_without_a_filter_or_position_the_client_connects_and_warns(self) -> None:
        server = QueryRemover(self)
        with self.assertLogs("vizd.client", "WARNING") as log:
            messages = read(server, subscription=Subscription(state="none", json=True), token="secret")
        self.assertEqual((messages, server.tokens[-1]), ([PONG], BEARER))
        self.assertEqual(
            [record.getMessage() for record in log.records],
            [f"{server.endpoint} removes the query by a redirect, so these parameters are lost: state, json"],
        )

    def test_with_a_filter_or_position_the_error_names_it(self) -> None:
        server = QueryRemover(self)
        for name, value in {"types": "raft", "nodes": 1, "shards": 0, "position": "here"}.items():
            error = self.assertRaises(DaemonError, read, server, subscription=Subscription(json=True, **{name: value}))
            self.assertIn(f"removes the query by a redirect, but the client needs it (for {name})", str(error))
            self.assertEqual((error.status, error.retryable), (302, False))

    def test_a_reconnect_does_not_continue_without_the_position(self) -> None:
        server = QueryRemover(self)
        server.message = '{"type":"position","position":"here"}'
        self.assertIn("(for position)", str(self.assertRaises(DaemonError, read, server, 3)))

    def test_a_few_redirects_to_the_same_path_lose_no_parameter(self) -> None:
        server = Server(self, *["/ws/events"] * 5, ACCEPT)
        read(server, subscription=Subscription(json=True))
        self.assertEqual(set(server.queries), {"json=true"})

    def test_another_loop_is_not_blamed_on_the_query(self) -> None:
        server = Server(self, "/loop")
        for subscription in (Subscription(json=True), Subscription(types="raft")):
            with self.assertNoLogs("vizd.client"):
                error = self.assertRaises(DaemonError, read, server, subscription=subscription)
            self.assertRegex(str(error), r"\(more than \d+ redirects\)")


class ErrorTests(SynchronousTestCase):
    def assert_followed(self, server: Server, target: str, reason: str, **options: Any) -> None:
        """Check the error for a redirect that the client has followed. ``reason`` is a pattern."""
        error = self.assertRaises(DaemonError, read, server, **options)
        start = re.escape(f"{server.endpoint} redirects to {target}, and the client got no WebSocket")
        self.assertRegex(str(error), rf"^{start} \({reason}\): use the daemon's final address$")
        self.assertEqual((error.status, error.retryable), (302, False))

    def assert_advice(self, server: Server, target: str, **options: Any) -> None:
        """Check the error for a redirect that the client does not follow."""
        error = self.assertRaises(DaemonError, read, server, **options)
        self.assertIn(f"use the daemon's final address (the redirect leads to {target})", str(error))
        self.assertEqual((error.status, error.retryable), (302, False))

    def test_a_redirect_to_a_web_page_or_a_missing_path_is_named(self) -> None:
        for status in (200, 404):
            server = Server(self, "/login?secret", status)
            self.assert_followed(server, f"ws://127.0.0.1:{server.port}/login", f"status {status}")

    def test_a_path_of_another_server_is_named_with_that_server(self) -> None:
        other = Server(self, "/login", 200)
        self.assert_followed(Server(self, other.endpoint), f"ws://127.0.0.1:{other.port}/login", "status 200")

    def test_a_loop_is_named(self) -> None:
        server = Server(self, "/loop")
        self.assert_followed(server, f"ws://127.0.0.1:{server.port}/loop", r"more than \d+ redirects")

    def test_an_invalid_location_is_named(self) -> None:
        for location in ("ws://127.0.0.1:port/", "ws://[::1/"):
            self.assert_advice(Server(self, location), location)
        self.assert_followed(Server(self, "ws://127.0.0..1/"), "ws://127.0.0..1/", ".*label empty.*")

    def test_a_target_that_closes_the_connection_can_be_retried(self) -> None:
        server = Server(self, f"ws://127.0.0.1:{serve_once(self, b'')}/ws/events")
        self.assertTrue(self.assertRaises(DaemonError, read, server).retryable)

    def test_a_401_says_if_the_token_was_dropped(self) -> None:
        other = Server(self, 401)
        for location, token, is_dropped in (
            (other.endpoint, "secret", True),
            (other.endpoint, None, False),
            ("/stream", "secret", False),
        ):
            error = self.assertRaises(DaemonError, read, Server(self, location, 401), token=token)
            self.assertEqual(error.status, 401)
            self.assertEqual("drops the token" in str(error), is_dropped, error)

    def tls(self) -> tuple[ssl.SSLContext, Path]:
        """Return the context of a server, and the file of its authority."""
        authority = Authority(Path(self.mktemp()).absolute())
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*authority.signed("127.0.0.1"))
        return context, authority.path

    def test_a_redirect_out_of_tls_is_not_followed(self) -> None:
        context, ca = self.tls()
        plain = Server(self, ACCEPT)
        self.assert_advice(Server(self, plain.endpoint, tls=context), plain.endpoint, ca=ca)
        self.assertEqual(plain.paths, [])

    def test_the_failure_of_another_server_names_that_server(self) -> None:
        context, ca = self.tls()
        untrusted_context, _ = self.tls()
        for other, reason in (
            (Server(self, ACCEPT, tls=untrusted_context), ": certificate verify failed"),
            (Server(self, 403, tls=context), " refused the request with status 403"),
        ):
            server = Server(self, f"{other.endpoint}?secret", tls=context)
            error = self.assertRaises(DaemonError, read, server, ca=ca)
            self.assertIn(f"{server.endpoint} redirects to another server: {other.url}/ws/events{reason}", str(error))

    def test_an_endpoint_that_has_failed_is_not_advised_as_the_final_address(self) -> None:
        context, ca = self.tls()
        other = Server(self, 404, tls=context)
        server = Server(self, other.endpoint, tls=context)
        self.assert_followed(server, f"{other.url}/ws/events", "status 404", ca=ca)
