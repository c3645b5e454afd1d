"""A server with the answers that a test gives it, for cases that a real daemon has only by chance or after a fault."""

import json
import socket
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

from websockets.datastructures import Headers
from websockets.exceptions import ConnectionClosed
from websockets.http11 import Request, Response
from websockets.sync.server import ServerConnection, serve

from tests.support.web.whole_answers import whole_answer

Answer = int | bytes | dict[str, Any] | list[dict[str, Any]] | Callable[[str], "Answer"]
"""An error status, a body, a JSON object, lines of JSON, or a function that makes one of them from a target."""
Step = str | list[str] | dict[str, Any] | Callable[[ServerConnection], object]
"""A text message, its fragments, a JSON message, or something else to do with the connection."""


class ScriptedDaemon:
    """Listens on a free port until the test ends.

    :ivar targets: the path and query of each request so far.
    """

    def __init__(self, case: Any, *connections: Sequence[Step], **answers: Sequence[Answer]) -> None:
        """
        :param connections: the steps of each WebSocket connection. After them, it stays open. Further connections are
            refused with status 401.
        :param answers: those of ``/api/NAME``, in order. The last one is repeated. An object gets the required fields
            that it lacks, and a body is sent as it is.
        """
        self.targets: list[str] = []
        self._connections = list(connections)
        self._answers = {name: list(each) for name, each in ({"coverage": [{"nodes": []}]} | answers).items()}
        server = serve(self._run_steps, "127.0.0.1", 0, process_request=self._answer, ping_interval=None)
        self.url = f"http://127.0.0.1:{server.socket.getsockname()[1]}"
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        case.addCleanup(thread.join)
        case.addCleanup(server.shutdown)

    def _answer(self, connection: ServerConnection, request: Request) -> Response | None:
        self.targets.append(request.path)
        if request.path.startswith("/ws/"):
            return None if self._connections else connection.respond(401, "")
        path, _, _ = request.path.partition("?")
        answers = self._answers.get(path.rpartition("/")[2], [404])
        answer = answers.pop(0) if len(answers) > 1 else answers[0]
        if callable(answer):
            answer = answer(request.path)
        if isinstance(answer, int):
            return connection.respond(answer, "")
        if not isinstance(answer, bytes):
            items = answer if isinstance(answer, list) else [answer]
            answer = "".join(f"{json.dumps(whole_answer(path, item))}\n" for item in items).encode()
        return Response(200, "OK", Headers({"Content-Length": str(len(answer)), "Connection": "close"}), answer)

    def _run_steps(self, connection: ServerConnection) -> None:
        with suppress(ConnectionClosed):
            for step in self._connections.pop(0):
                if callable(step):
                    step(connection)
                else:
                    connection.send(json.dumps(step) if isinstance(step, dict) else step)
            for _ in connection:
                pass


def closing(code: int, reason: str = "") -> Step:
    """Return the step that closes the connection."""
    return lambda connection: connection.close(code, reason)


def serve_once(case: Any, answer: bytes) -> int:
    """Return a port that sends ``answer``, which need not be HTTP, to the first client and closes the connection."""
    listening = socket.create_server(("127.0.0.1", 0))
    case.addCleanup(listening.close)

    def serve() -> None:
        connection, _ = listening.accept()
        with connection:
            connection.recv(1 << 16)
            connection.sendall(answer)

    thread = threading.Thread(target=serve)
    thread.start()
    case.addCleanup(thread.join)
    return int(listening.getsockname()[1])
