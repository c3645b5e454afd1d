"""The daemon behind nginx and HAProxy, with the examples in ``deploy/examples`` and with frequent mistakes."""

import base64
import contextlib
import http.client
import json
import socket
import ssl
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import grpc
from twisted.trial.unittest import SynchronousTestCase
from websockets.exceptions import InvalidStatus
from websockets.sync.client import connect
from websockets.typing import Origin

from tests.support.certificates import Authority
from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.page.chromium import open_page
from tests.support.processes.daemon import TIMEOUT_S, Daemon, hear
from tests.support.processes.reverse_proxies import EXAMPLES, HAProxy, Nginx
from tests.support.tokens import both_ports
from tests.support.web.secure_client import threaded_client_context
from vizd.client.publisher import Publisher

TOKEN = "Viewers-token_0123456789"
BEARER = {"Authorization": f"Bearer {TOKEN}"}
CLIENTS = ("127.0.0.2", "127.0.0.3")
"""Addresses of two clients on this machine."""

LOCATION = """
map $http_upgrade $vizd_connection { default upgrade; "" ""; }
server {
    listen PORT;
    location PATH {
        proxy_pass http://127.0.0.1:DAEMON;
        proxy_http_version 1.1;
        proxy_set_header Upgrade $http_upgrade;
        proxy_set_header Connection $vizd_connection;
        MORE
    }
}
"""


def get(port: int, target: str, source: str = "127.0.0.1", tls: Any = None, **headers: str) -> tuple[int, Any, bytes]:
    """Return status, headers and body of an answer. ``source`` is the address of the client."""
    if tls:
        connection: Any = http.client.HTTPSConnection(
            "localhost", port, timeout=TIMEOUT_S, source_address=(source, 0), context=tls
        )
    else:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S, source_address=(source, 0))
    with contextlib.closing(connection):
        connection.request("GET", target, headers={name.replace("_", "-"): value for name, value in headers.items()})
        response = connection.getresponse()
        return response.status, response.headers, response.read()


class ExampleTests(SynchronousTestCase):
    """The examples, with TLS."""

    def setUp(self) -> None:
        self.authority = Authority(Path(self.mktemp()).absolute())
        self.cert, self.key = self.authority.signed("localhost", "vizd.example", "127.0.0.1")
        tokens = Path(self.mktemp())
        tokens.write_text(TOKEN)
        self.daemon = Daemon("--allowed-hosts", "vizd.example", "--trusted-proxies", "127.0.0.1", *both_ports(tokens))
        self.addCleanup(self.daemon.kill)
        self.daemons = {
            "127.0.0.1:9090": f"127.0.0.1:{self.daemon.http_port}",
            "127.0.0.1:9091": f"127.0.0.1:{self.daemon.grpc_port}",
        }

    def test_nginx_forwards_browsers_and_nodes(self) -> None:
        proxy = Nginx(
            (EXAMPLES / "nginx.conf").read_text(),
            self.daemons | {"/etc/nginx/vizd-cert.pem": str(self.cert), "/etc/nginx/vizd-key.pem": str(self.key)},
            ("listen 443 ssl;", "listen 9443 ssl http2;"),
        )
        self.addCleanup(proxy.close)
        self.check_proxy(*proxy.ports)
        self.check_long_filter(proxy.ports[0])

    def test_haproxy_forwards_browsers_and_nodes(self) -> None:
        both = self.authority.path.with_name("both.pem")
        both.write_bytes(self.cert.read_bytes() + self.key.read_bytes())
        proxy = HAProxy(
            (EXAMPLES / "haproxy.cfg").read_text(),
            self.daemons | {"/etc/haproxy/vizd.pem": str(both)},
            (":443", ":9443"),
        )
        self.addCleanup(proxy.close)
        self.check_proxy(*proxy.ports)

    def check_long_filter(self, http_port: int) -> None:
        shards = ",".join(map(str, range(10_000)))
        context = threaded_client_context(self.authority.path)
        with connect(
            f"wss://localhost:{http_port}/ws/events?shards={shards}",
            ssl=context,
            open_timeout=TIMEOUT_S,
            additional_headers=BEARER,
        ) as ws:
            self.assertEqual(hear(ws)["type"], "connected")

    def check_proxy(self, http_port: int, grpc_port: int) -> None:
        context = ssl.create_default_context(cafile=str(self.authority.path))
        own = f"vizd.example:{http_port}"
        origin = f"https://{own}"
        for target in ("/", "/static/main.js", "/api/stats"):
            status, headers, _ = get(http_port, target, tls=context, Host=own, Origin=origin, **BEARER)
            self.assertEqual((status, headers["Access-Control-Allow-Origin"]), (200, origin), target)
        self.assertEqual(get(http_port, "/api/stats", tls=context, Host=own)[0], 401)

        # A client can't choose its address.
        lies = {"X-Forwarded-For": "203.0.113.1", "Forwarded": "for=203.0.113.2"}
        ws_context = threaded_client_context(self.authority.path)
        with (
            socket.create_connection(("127.0.0.1", http_port), TIMEOUT_S, (CLIENTS[0], 0)) as raw,
            connect(
                f"wss://{own}/ws/events?json=true",
                sock=raw,
                ssl=ws_context,
                origin=origin,
                additional_headers=lies | BEARER,
            ) as ws,
        ):
            self.assertEqual(hear(ws)["type"], "connected")
            [client] = self.daemon.get("/api/stats", **BEARER)[1]["clients"]
            self.assertTrue(client["peer"].startswith(f"{CLIENTS[0]} through "), client)
        self.daemon.wait_for(rf"{CLIENTS[0]} through \S+ disconnected")

        # More than nginx's default limit for a request.
        channel_credentials = grpc.ssl_channel_credentials(self.authority.path.read_bytes())
        publisher = Publisher(f"localhost:{grpc_port}", 1, "node-1", token=TOKEN, credentials=channel_credentials)
        publisher.start()
        try:
            count = 40_000
            publisher.emit_all(event_of(event_json("Wal.Fsync", ms=at % 1_000)) for at in range(count))
            self.assertTrue(publisher.flush(TIMEOUT_S), publisher.stats)
        finally:
            publisher.close(0)
        self.assertGreaterEqual(self.daemon.get("/api/stats", **BEARER)[1]["total_events_received"], count)


class MistakeTests(SynchronousTestCase):
    """Configurations of nginx that work only in part, and what they lead to."""

    def start(self, *options: str, path: str = "/", more: str = "", suffix: str = "", **how: Any) -> int:
        """Start a daemon and nginx; return the port of nginx."""
        self.daemon = Daemon(*options, **how)
        self.addCleanup(self.daemon.kill)
        replacements = {"DAEMON": f"{self.daemon.http_port}{suffix}", "PATH": path, "MORE": more}
        proxy = Nginx(LOCATION, replacements)
        self.addCleanup(proxy.close)
        return proxy.ports[0]

    def refusal(self, port: int, **options: Any) -> Mapping[str, Any]:
        with self.assertRaises(InvalidStatus) as raised:
            connect(f"ws://127.0.0.1:{port}/ws/events", open_timeout=TIMEOUT_S, **options)
        return json.loads(raised.exception.response.body)["error"]

    def test_without_the_port_in_host_the_page_loads_and_the_log_says_what_to_change(self) -> None:
        for more, names in (
            ("proxy_set_header Host $host;", ("--allowed-hosts", "vizd.localhost")),
            ("", ()),  # The Host header is the address of the daemon.
        ):
            port = self.start(*names, more=more)
            own = f"vizd.localhost:{port}"
            page = open_page(f"http://{own}/")
            try:
                page.wait_for("its scripts run", lambda page=page: page.mode)
                line = self.daemon.wait_for("refused a request from .* Origin .*").string
            finally:
                page.close()
            self.assertIn(f"'http://{own}'", line)
            self.assertIn("--allowed-origins", line)
            self.assertIn("Host header of the browser, with its port", line)

    def test_the_page_of_a_trusted_proxy_is_live_without_the_port_in_host(self) -> None:
        options = ("--allowed-hosts", "vizd.example", "--trusted-proxies", "127.0.0.1", "--allow-anonymous")
        port = self.start(*options, more="proxy_set_header Host $host;")
        own = f"vizd.example:{port}"
        with connect(
            f"ws://{own}/ws/events?json=true",
            sock=socket.create_connection(("127.0.0.1", port)),
            origin=Origin(f"http://{own}"),
            open_timeout=TIMEOUT_S,
        ) as dashboard:
            self.assertEqual(json.loads(dashboard.recv(TIMEOUT_S))["type"], "connected")

    def test_a_refused_host_is_logged_with_the_option_that_allows_it(self) -> None:
        port = self.start(more="proxy_set_header Host $http_host;")
        self.assertEqual(get(port, "/", Host="vizd.example")[0], 403)
        self.assertIn("--allowed-hosts", self.daemon.wait_for("refused a request from .*'vizd.example'.*").string)

    def test_a_path_without_its_slash_shows_the_page(self) -> None:
        port = self.start(path="/vizd", suffix="/", more="proxy_set_header Host $http_host;")
        page = open_page(f"http://127.0.0.1:{port}/vizd?minutes=5")
        try:
            page.wait_for("its scripts run", lambda: page.mode)
            self.assertIn("/vizd/", page.driver.current_url)
        finally:
            page.close()

    def test_each_client_behind_a_trusted_proxy_has_its_own_rate_limit(self) -> None:
        forwards = "proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;"
        five_requests = (
            "import vizd.web.admission as limits; limits.REQUESTS_PER_S, limits.MAX_REQUEST_BURST = 0.001, 5\n"
            "from twisted.scripts.twistd import run; run()"
        )
        twistd = [sys.executable, "-c", five_requests, "-n"]
        port = self.start("--trusted-proxies", "127.0.0.1", "--allow-anonymous", more=forwards, twistd=twistd)
        first, second = CLIENTS
        self.assertEqual([get(port, "/api/stats", first)[0] for _ in range(6)], [200] * 5 + [429])
        self.assertEqual(get(port, "/api/stats", second)[0], 200)
        self.assertEqual({get(port, "/static/main.js", first)[0] for _ in range(50)}, {200})

    def test_a_proxy_with_its_own_passwords_and_a_daemon_with_tokens_work_together(self) -> None:
        tokens = Path(self.mktemp()).absolute()
        tokens.write_text(f"{TOKEN}\n")
        passwords = Path(self.mktemp()).absolute()
        passwords.write_text("ann:{PLAIN}secret\n")
        port = self.start(*both_ports(tokens), more=f'auth_basic "x"; auth_basic_user_file {passwords};')
        login = {"Authorization": "Basic " + base64.b64encode(b"ann:secret").decode()}
        status, _, body = get(port, "/api/stats", **login)
        self.assertEqual(status, 401)
        message = json.loads(body)["error"]["message"]
        self.assertIn("a token is required", message)
        self.assertIn("Vizd-Token: TOKEN", message)
        self.assertEqual(get(port, "/api/stats", **login, Vizd_Token=TOKEN)[0], 200)
        self.assertEqual(get(port, "/api/stats", **login, Vizd_Token="other")[0], 401)
        self.assertEqual(self.refusal(port, additional_headers=login)["code"], "UNAUTHENTICATED")
        protocols: Any = ["norikv.viz.v1", f"bearer.{TOKEN}"]
        with connect(
            f"ws://127.0.0.1:{port}/ws/events?json=true", additional_headers=login, subprotocols=protocols
        ) as ws:
            self.assertEqual(hear(ws)["type"], "connected")

        page = open_page(f"http://ann:secret@127.0.0.1:{port}/")
        try:
            page.wait_for("it asks for the token", lambda: page.find("#token[open] input"))
            page.press(TOKEN, "\n")
            page.wait_for("it is connected", lambda: page.mode in ("live", "empty"))
            self.assertEqual(page.find("#token[open]"), [])
        finally:
            page.close()
