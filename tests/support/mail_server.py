"""A mail server on a free local port."""

import socketserver
import ssl
import threading
from collections.abc import Callable
from contextlib import suppress
from unittest import TestCase


class MailSession(socketserver.StreamRequestHandler):
    """Refuses each password, and the address ``gone``."""

    def handle(self) -> None:
        # A client that has timed out is gone.
        with suppress(ConnectionError):
            self._converse()

    def _converse(self) -> None:
        answers = {b"EHLO": b"250-hello\r\n250 AUTH PLAIN", b"AUTH": b"535 wrong", b"QUIT": b"221 bye"}
        self.wfile.write(b"220 hello\r\n")
        for line in self.rfile:
            command = line[:4].upper()
            if command == b"DATA":
                self.wfile.write(b"354 go on\r\n")
                while self.rfile.readline() not in (b".\r\n", b""):
                    pass
                self.server.mail_count += 1
                self.server.before_confirming()
            answer = b"550 unknown" if b"<gone@" in line else answers.get(command, b"250 ok")
            self.wfile.write(answer + b"\r\n")


class MailServer(socketserver.ThreadingTCPServer):
    """Runs until the end of a test.

    :ivar mail_count: the mails that it has received, whether or not it has confirmed them.
    :ivar before_confirming: is called for each of them, and can delay the answer.
    """

    daemon_threads = True

    def __init__(self, case: TestCase, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), MailSession)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.mail_count = 0
        self.before_confirming: Callable[[], object] = lambda: None
        self.port = self.server_address[1]
        self.address = f"127.0.0.1:{self.port}"
        case.addCleanup(self.server_close)
        case.addCleanup(self.shutdown)
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
