"""Runs Centrifugo, if it is on the path, and publishes one frame to it in each tick.

Clients use its unidirectional WebSocket, which needs no client library. Frames are published through its HTTP API, from
the cores of the clients.
"""

import http.client
import json
import shutil
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from bench.harness.cores import CLIENTS, SERVER, on
from bench.speed.references.command import Stamped, stamped
from bench.speed.servers import START_TIMEOUT_S, Server, Unavailable
from tests.support.ports import reserved_port, wait_for_port

__all__ = ["centrifugo"]

_CHANNEL = "e"


def _configuration(port: int) -> dict[str, Any]:
    return {
        "http_server": {"address": "127.0.0.1", "port": port},
        "usage_stats": {"disabled": True},  # By default it sends statistics to its makers.
        "log": {"level": "error"},
        "http_api": {"insecure": True},
        "client": {"allow_anonymous_connect_without_token": True},
        "channel": {"without_namespace": {"allow_subscribe_for_client": True, "allow_subscribe_for_anonymous": True}},
        "uni_websocket": {"enabled": True, "handler_prefix": "/ws/events"},
    }


@contextmanager
def centrifugo(name: str, frame: Path, per_second: float) -> Iterator[Server]:
    """Run it on the server's core.

    :param frame: a file with a batch in JSON. The configuration is written beside it.
    :raises Unavailable: it is not installed.
    """
    program = shutil.which("centrifugo")
    if program is None:
        raise Unavailable("there is no program centrifugo (version 6) on the path")
    port, file = reserved_port(), frame.with_name("centrifugo.json")
    file.write_text(json.dumps(_configuration(port)))
    with on(SERVER):
        process = subprocess.Popen([program, f"--config={file}"], cwd=file.parent)
    try:
        wait_for_port(port)
        query = urlencode({"cf_connect": json.dumps({"subs": {_CHANNEL: {}}})})
        yield Server(name, process.pid, port, query, lambda: _publishing(port, stamped(frame), 1 / per_second))
    finally:
        process.kill()
        process.wait()


@contextmanager
def _publishing(port: int, payload: Stamped, every_s: float) -> Iterator[None]:
    stopped = threading.Event()

    def publish() -> None:
        due_s = time.monotonic()
        with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=START_TIMEOUT_S)) as connection:
            while not stopped.wait(due_s - time.monotonic()):
                due_s += every_s
                body = b'{"channel":"%b","data":%b}' % (_CHANNEL.encode(), payload())
                connection.request("POST", "/api/publish", body)
                connection.getresponse().read()

    thread = threading.Thread(target=publish)
    with on(CLIENTS):
        thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()
