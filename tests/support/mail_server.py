"""A mail server on a free local port."""

import socketserver
import ssl
import threading
from collections.abc import Callable
from contextlib import suppress
from unittest import TestCase


class MailSession(socketserver.StreamRequestHandler):
    """Refuses each password, and the addresses in ``refused`` of its server."""

    def handle(self) -> None:
        # A client that has timed out is gone.
        with suppress(ConnectionError):
            self._converse()

    def _converse(self) -> None:
        answers = {b"EHLO": b"250-hello\r\n250 AUTH PLAIN", b"AUTH": b"535 wrong", b"QUIT": b"221 bye"}
        self.wfile.write(b"220 hello\r\n")
        recipients: list[str] = []
        for line in self.rfile:
            command = line[:4].upper()
            answer = answers.get(command, b"250 ok")
            if command == b"MAIL":
                recipients = []
            if command == b"RCPT":
                name = line.decode().partition("<")[2].partition("@")[0]
                if name in self.server.refused:
                    self.server.refusals.append(name)
                    answer = b"%d refused" % self.server.refused[name]
                else:
                    recipients.append(name)
            if command == b"DATA":
                self.wfile.write(b"354 go on\r\n")
                while self.rfile.readline() not in (b".\r\n", b""):
                    pass
                self.server.mail_count += 1
                self.server.recipients += recipients
                self.server.before_confirming()
            self.wfile.write(answer + b"\r\n")


class MailServer(socketserver.ThreadingTCPServer):
    """Runs until the end of a test.

    :ivar mail_count: the mails that it has received, whether or not it has confirmed them.
    :ivar before_confirming: is called for each of them, and can delay the answer.
    :ivar recipients: those of all these mails. Each is the part of its address before the ``@``.
    :ivar refused: the code for each recipient that it refuses.
    :ivar refusals: the recipient of each refusal so far.
    """

    daemon_threads = True

    def __init__(self, case: TestCase, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), MailSession)
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.mail_count = 0
        self.recipients: list[str] = []
        self.refused = {"gone": 550}
        self.refusals: list[str] = []
        self.before_confirming: Callable[[], object] = lambda: None
        self.port = self.server_address[1]
        self.address = f"127.0.0.1:{self.port}"
        case.addCleanup(self.server_close)
        case.addCleanup(self.shutdown)
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
