"""Fills a log with the events of a simulated cluster, with the real decoder and window builder, in simulated time."""

import time
from collections.abc import Iterator

from msgspec.structs import replace

from bench.harness.busy import BusyCluster
from bench.harness.simulated import NODES, SHARDS, START_MS, TICK_MS, SimulatedMessages
from vizd.eventlog.memory import MemoryLog
from vizd.eventlog.window_builder import ReceivedMessage, WindowBuilder
from vizd.sim.cluster import SimulatedCluster
from vizd.wire.vizd_pb2 import VizEvent

__all__ = ["Filler", "unbounded_log"]

_SEED = 1


def unbounded_log() -> MemoryLog:
    """Return a log in memory that is never trimmed."""
    return MemoryLog("bench", 10**12, 1 << 40)


class Filler:
    """Appends the events of one simulated minute to a log, repeatedly.

    :ivar appended_ms: duration of each append.
    """

    def __init__(
        self,
        log: MemoryLog,
        rate: int,
        start_ms: int = START_MS,
        minute_s: float = 60.0,
        *,
        is_real_mix: bool = False,
        first_event: VizEvent | None = None,
    ) -> None:
        """
        :param rate: events per second of simulated time.
        :param start_ms: start of the log, in ms since the Unix epoch.
        :param minute_s: length of the repeated part.
        :param is_real_mix: the events are those of ``BusyCluster``, and not of the simulator.
        :param first_event: node 1 sends this once, in the first window.
        """
        self._log = log
        cluster = (
            BusyCluster(NODES, rate, _SEED, START_MS)
            if is_real_mix
            else SimulatedCluster(NODES, SHARDS, rate, _SEED, START_MS)
        )
        simulated = SimulatedMessages(cluster.names)
        self._once = simulated.of([(1, first_event)], START_MS) if first_event else []
        ends_ms = range(START_MS + TICK_MS, START_MS + int(minute_s * 1000) + 1, TICK_MS)
        self._minute = [simulated.of(cluster.advance(end_ms), end_ms) for end_ms in ends_ms]
        self._builder = WindowBuilder(log, start_ms, 0)
        self._start_ms = self._now_ms = start_ms
        self._ticks = 0
        self.appended_ms: list[float] = []

    def fill(self, minutes: float) -> None:
        """Append until the log has a length of ``minutes``."""
        end_ms = self._start_ms + minutes * 60_000
        while self._now_ms < end_ms:
            messages = [_copied(each) for each in self._minute[self._ticks % len(self._minute)]]
            if not self._ticks:
                messages[:0] = self._once
            self._ticks += 1
            self._now_ms += TICK_MS
            began_s = time.perf_counter()
            self._builder.tick(messages, self._now_ms, self._now_ms - self._start_ms)
            self.appended_ms.append((time.perf_counter() - began_s) * 1000)

    def fragments(self) -> Iterator[bytes]:
        """Yield the JSON of each event of the simulated minute."""
        for messages in self._minute:
            for message in messages:
                yield from message.fragments


def _copied(message: ReceivedMessage) -> ReceivedMessage:
    """Return a copy with new bytes objects, so that the memory of the log includes them."""
    return replace(message, fragments=[bytes(bytearray(each)) for each in message.fragments])
