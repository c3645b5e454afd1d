"""Common WebSocket clients, each with its usual compression, follow the demo, a burst and a history."""

import asyncio
import json
import subprocess
from collections.abc import Callable
from typing import Any

from tornado.websocket import websocket_connect
from twisted.trial.unittest import SynchronousTestCase
from websockets.sync.client import connect

from tests.support.events.decoded import event_json
from tests.support.events.protobuf import event_of
from tests.support.page.chromium import open_page
from tests.support.page.firefox import open_in_firefox
from tests.support.processes.daemon import TIMEOUT_S, Daemon, hear
from tests.support.programs import program
from vizd.events.catalogue import KINDS

FOLLOW = """
function follow(url, toMs, done) {
  const socket = new WebSocket(url), texts = [];
  let hasAsked = false;
  socket.onclose = () => done([socket.extensions, texts]);
  socket.onmessage = ({ data }) => {
    const message = JSON.parse(data);
    texts.push(data);
    if (message.type === "history_end") socket.close();
    if (!hasAsked && message.data?.window_end > toMs) {
      hasAsked = true;
      socket.send(JSON.stringify({ type: "ping" }));
      socket.send(JSON.stringify({ type: "history", from_ms: 0, to_ms: toMs }));
    }
  };
}
"""
"""Reads the live stream until after ``toMs``, and then the history. The result is the extensions and all messages.

The client first sends a ping, so that its compressed request can refer to an earlier message."""
Follow = Callable[[Daemon, str, int], tuple[str, list[str]]]


def follow_in_python(_: Daemon, url: str, to_ms: int) -> tuple[str, list[str]]:
    with connect(url) as ws:
        texts = [ws.recv(TIMEOUT_S)]
        while json.loads(texts[-1]).get("data", {}).get("window_end", 0) <= to_ms:
            texts.append(ws.recv(TIMEOUT_S))
        ws.send(json.dumps({"type": "ping"}))
        ws.send(json.dumps({"type": "history", "from_ms": 0, "to_ms": to_ms}))
        while json.loads(texts[-1])["type"] != "history_end":
            texts.append(ws.recv(TIMEOUT_S))
        return ws.response.headers.get("Sec-WebSocket-Extensions", ""), texts


def follow_in_tornado(_: Daemon, url: str, to_ms: int) -> tuple[str, list[str]]:
    async def follow() -> tuple[str, list[str]]:
        ws = await websocket_connect(url, compression_options={})
        texts = [await ws.read_message()]
        while json.loads(texts[-1]).get("data", {}).get("window_end", 0) <= to_ms:
            texts.append(await ws.read_message())
        await ws.write_message(json.dumps({"type": "ping"}))
        await ws.write_message(json.dumps({"type": "history", "from_ms": 0, "to_ms": to_ms}))
        while json.loads(texts[-1])["type"] != "history_end":
            texts.append(await ws.read_message())
        ws.close()
        while await ws.read_message() is not None:
            pass
        return ws.headers.get("Sec-WebSocket-Extensions", ""), texts

    return asyncio.run(asyncio.wait_for(follow(), TIMEOUT_S))


def follow_in_node(_: Daemon, url: str, to_ms: int) -> tuple[str, list[str]]:
    call = f"follow('{url}', {to_ms}, (result) => console.log(JSON.stringify(result)))"
    return json.loads(subprocess.check_output([program("node"), "-e", FOLLOW + call], timeout=TIMEOUT_S))


def in_browser(open_tab: Callable[[str], Any]) -> Follow:
    def follow(daemon: Daemon, url: str, to_ms: int) -> tuple[str, list[str]]:
        # The tab only needs the daemon's origin. The built-in page would draw the demo meanwhile.
        page = open_tab(f"http://127.0.0.1:{daemon.http_port}/static/manual/connecting-a-node.html")
        try:
            page.run(FOLLOW + "follow(...arguments, (result) => { window.followed = result; })", url, to_ms)
            return page.wait_for("the history has ended", lambda: page.run("return window.followed"))
        finally:
            page.close()

    return follow


CLIENTS = {
    "websockets": follow_in_python,
    "Tornado": follow_in_tornado,
    "Node.js": follow_in_node,
    "Chromium": in_browser(open_page),
    "Firefox": in_browser(open_in_firefox),
}
"""A missing program skips the rest of a test, so the clients that need none are first."""


def events_of(batches: list[Any]) -> list[Any]:
    return [event for batch in batches for event in batch["events"]]


class ClientTests(SynchronousTestCase):
    def publish_burst(self, daemon: Daemon) -> None:
        """Publish one message that has more than 1 MiB as JSON."""
        [kind] = [kind for kind in KINDS if any(field.name == "cause" for field in kind.fields)]
        text = "\x01" * 256
        event = event_of(event_json(str(kind), address=text, reason=text, cause=text))
        publisher = daemon.publisher(99, "burst")
        self.addCleanup(publisher.close)
        publisher.send([event] * 250)
        publisher.wait_stored()

    def check_clients(self, compression: str) -> None:
        """All clients share one daemon and one recorded time, so each reads only a few seconds of the demo."""
        daemon = Daemon("--demo", f"--websocket-compression={compression}")
        self.addCleanup(daemon.kill)
        with daemon.watch() as ws:
            while "data" not in (first := hear(ws)):
                pass
        self.publish_burst(daemon)
        stored = daemon.get("/api/history")[1]["batches"]
        later = events_of([each for each in stored if each["window_end"] > first["data"]["window_end"]])
        self.assertGreater(len(json.dumps(later)), 1 << 20)
        url = f"ws://127.0.0.1:{daemon.http_port}/ws/events?json=true&position={first['position']}"

        for name, follow in CLIENTS.items():
            extensions, texts = follow(daemon, url, stored[-1]["window_start"] + 1)
            self.assertEqual("permessage-deflate" in extensions, compression == "on", name)
            batches = [each for each in map(json.loads, texts) if each["type"] == "batch"]
            live = events_of([each["data"] for each in batches if "history" not in each])
            self.assertEqual(live[: len(later)], later, name)
            self.assertEqual([each["data"] for each in batches if "history" in each], stored, name)

    def test_all_clients_decode_the_stored_events_with_compression(self) -> None:
        self.check_clients("on")

    def test_all_clients_decode_the_stored_events_without_compression(self) -> None:
        self.check_clients("off")
