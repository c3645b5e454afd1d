"""A receiver of notifications on a free local port."""

import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from tests.support.processes.daemon import TIMEOUT_S

SECRET = "s3cr3t-t0ken"
"""A part of each URL, which tests look for."""


class Webhook:
    """Records the JSON of each request.

    :ivar status: that of its answers; ``None``: it does not answer until it is closed.
    :ivar headers: those of its answers to a POST.
    :ivar get_status: replaces ``status`` for a GET.
    :ivar page: the body of its answers to a GET, and to a POST without a body.
    :ivar gets: the path of each GET, and ``paths`` that of each POST.
    :ivar url: for a file of receivers.
    """

    def __init__(self, status: int | None = 200, tls: ssl.SSLContext | None = None) -> None:
        self.status = status
        self.headers: dict[str, str] = {}
        self.get_status: int | None = None
        self.page = b"OK"
        self.gets: list[str] = []
        self.paths: list[str] = []
        self.posts: list[dict[str, Any]] = []
        self._changed, self._closed = threading.Condition(), threading.Event()
        webhook = self

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                is_json = "json" in self.headers.get("Content-Type", "") or body.startswith(b"{")
                post, status = json.loads(body) if is_json else {}, webhook.status
                with webhook._changed:
                    webhook.posts.append(post)
                    webhook.paths.append(self.path)
                    webhook._changed.notify_all()
                if status is None:
                    webhook._closed.wait()
                else:
                    self.send_response(status)
                    for name, value in webhook.headers.items():
                        self.send_header(name, value)
                    self.end_headers()
                    self.wfile.write(self.path.encode() if body else webhook.page)

            def do_GET(self) -> None:
                webhook.gets.append(self.path)
                self.send_response(webhook.get_status or webhook.status or 200)
                self.end_headers()
                self.wfile.write(webhook.page)

            def log_message(self, *_: Any) -> None:
                pass

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        if tls is not None:
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)
        self.port = self._server.server_port
        self.url = f"json://user:{SECRET}@127.0.0.1:{self.port}/{SECRET}?rto=600"
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()

    def titles(self, count: int) -> list[str]:
        """Return the titles of all requests, as soon as there are ``count``."""
        with self._changed:
            assert self._changed.wait_for(lambda: len(self.posts) >= count, TIMEOUT_S), self.posts
            return [each["title"] for each in self.posts]

    def close(self) -> None:
        self._closed.set()
        self._server.shutdown()
        self._server.server_close()
