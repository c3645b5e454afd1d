"""Finds the times in which each shard took no writes, in the history of the verdicts.

An hour of a restart loop has millions of statuses, and each open page asks again and again. So a range is read in
*blocks*, and the results of those that can no longer change are kept.
"""

from collections import defaultdict
from collections.abc import Generator, Iterator

import msgspec

from vizd.diagnosis.verdicts.status import FORGOTTEN, ShardStatus
from vizd.diagnosis.verdicts.status_history import StatusHistory
from vizd.state.packed_history import TimeRange, pack, unpack
from vizd.util.rounding import round_down

__all__ = ["OutageReader", "Outages"]

_BLOCK_STEPS = 10
_MAX_KEPT_BLOCKS = 64
"""Enough for the three lengths of time that the page shows. A block of 1,024 shards is packed into some kB."""
_MAX_UNPACKED_BYTES = 32 << 20
"""More than a block in which 65,536 shards stop in each step."""


class Outages(msgspec.Struct, array_like=True):
    """The times in which a shard took no writes, and those in which it probably took none."""

    no_writes: list[TimeRange] = []
    at_risk: list[TimeRange] = []

    def totals_ms(self) -> list[int]:
        """Return the sums of both."""
        return [sum(to_ms - from_ms for from_ms, to_ms in times) for times in (self.no_writes, self.at_risk)]


def _append(times: list[TimeRange], from_ms: int, to_ms: int, step_ms: int) -> None:
    """Add a later time. A gap of less than a step is closed, so that a shard has at most one time for each step."""
    if times and from_ms - times[-1][1] < step_ms:
        from_ms, _ = times.pop()
    times.append((from_ms, to_ms))


class OutageReader:
    """Reads the outages of one log."""

    def __init__(self, history: StatusHistory) -> None:
        self._history = history
        self._kept: dict[TimeRange, bytes] = {}

    def collect(self, by_shard: dict[int, Outages], time_range: TimeRange, step_ms: int) -> Iterator[None]:
        """Fill ``by_shard`` with each shard that is known in a range of the log, in steps of a few milliseconds."""
        from_ms, to_ms = time_range
        from_ms = max(from_ms, self._history.known_from_ms)
        block_ms = _BLOCK_STEPS * step_ms
        for start_ms in range(round_down(from_ms, block_ms), to_ms, block_ms):
            end_ms = start_ms + block_ms
            # The range can end 1 ms after the newest window, and another window can still end at the same time.
            if from_ms <= start_ms and end_ms < to_ms - 1:
                block = yield from self._whole_block((start_ms, end_ms), step_ms)
            else:
                block = yield from self._read((max(from_ms, start_ms), min(to_ms, end_ms)), step_ms)
            for shard, later in block.items():
                outages = by_shard.setdefault(shard, Outages())
                for time in later.no_writes:
                    _append(outages.no_writes, *time, step_ms)
                for time in later.at_risk:
                    _append(outages.at_risk, *time, step_ms)
            yield

    def _whole_block(self, time_range: TimeRange, step_ms: int) -> Generator[None, None, dict[int, Outages]]:
        # It is removed and added again, so that the least recently used one is the first.
        packed = self._kept.pop(time_range, None)
        if packed is None:
            block = yield from self._read(time_range, step_ms)
            packed = pack(block)
        self._kept[time_range] = packed
        if len(self._kept) > _MAX_KEPT_BLOCKS:
            del self._kept[next(iter(self._kept))]
        return unpack(packed, dict[int, Outages], _MAX_UNPACKED_BYTES)

    def _read(self, time_range: TimeRange, step_ms: int) -> Generator[None, None, dict[int, Outages]]:
        from_ms, to_ms = time_range
        by_shard: dict[int, Outages] = defaultdict(Outages)
        newest: dict[int, ShardStatus] = {}

        def end_status(status: ShardStatus, end_ms: int) -> None:
            outages = by_shard[status.shard]
            start_ms = max(status.changed_ms, from_ms)
            if (status.at_risk or status.writes == "no") and status.state != FORGOTTEN and start_ms < end_ms:
                _append(outages.at_risk if status.at_risk else outages.no_writes, start_ms, end_ms, step_ms)

        for statuses in self._history.between(from_ms, to_ms):
            for status in statuses:
                if isinstance(status, ShardStatus):
                    if status.shard in newest:
                        end_status(newest[status.shard], status.changed_ms)
                    newest[status.shard] = status
            yield
        for status in newest.values():
            end_status(status, to_ms)
        return by_shard
