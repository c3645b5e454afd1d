"""Plays a recording of ``tests/real/`` into a running daemon, in real time."""

import threading
import time

from tests.support.sim.recordings import read_recording
from vizd.client.publisher import Publisher
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["RecordedNodes"]


class RecordedNodes(threading.Thread):
    """A publisher for each process of the recording. After its end they stay connected."""

    def __init__(self, name: str, grpc_port: int, version: str, behind_s: int = 0) -> None:
        """:param behind_s: how far the clocks of the nodes are behind."""
        super().__init__(daemon=True)
        _, self._lines = read_recording(name)
        self._target, self._version, self._behind_s = f"127.0.0.1:{grpc_port}", version, behind_s
        self._nodes: dict[int, Publisher] = {}
        self._stopping = threading.Event()

    def _now_ms(self) -> int:
        return round((time.time() - self._behind_s) * 1_000)

    def run(self) -> None:
        began_s, start_ms = time.monotonic(), self._now_ms()
        for line in self._lines:
            if self._stopping.wait(began_s + line["t_ms"] / 1_000 - time.monotonic()):
                return
            node = line["node"]
            if "connect" in line:
                self._nodes[node] = Publisher(
                    self._target, node, line["connect"]["name"], node_version=self._version, now_ms=self._now_ms
                )
                self._nodes[node].start()
            elif "disconnect" in line:
                self._nodes.pop(node).close(0)
            else:
                events = [each | {"ts_ms": start_ms + each["ts_ms"]} for each in line["events"]]
                self._nodes[node].emit_all(VizEvent(**each) for each in events)

    def stop(self) -> None:
        """Stop playing, and close all streams."""
        self._stopping.set()
        self.join()
        while self._nodes:
            self._nodes.popitem()[1].close(0)
