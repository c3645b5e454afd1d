"""All measurements of ``python -m bench`` by name. Each yields rows of the table."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from bench import quiet
from bench.speed import (
    dashboards,
    day,
    failures,
    fanout,
    history,
    ingest,
    joining,
    memory,
    overload,
    past,
    playback,
    search,
    storage,
)
from bench.speed.checked import check
from bench.speed.table import Row

__all__ = ["MEASUREMENTS", "Extent", "Tell"]

CHECKED_CLIENTS = 500
CHECKED_S = 10.0
EVENT_RATE = 50_000
Tell = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class Extent:
    """The extent of the measurements.

    :ivar seconds: duration of each single measurement.
    :ivar peers: whether ``websockets``, ``ws``, picows and Centrifugo are measured, too.
    :ivar day_directory: where the day of history is kept; ``None``: it is written for this run.
    """

    rounds: int
    seconds: float
    peers: bool
    day_directory: Path | None = None


def _fanout(extent: Extent, tell: Tell) -> Iterator[Row]:
    checked = check(CHECKED_CLIENTS, CHECKED_S)
    tell(f"  {len(checked.violations)} violations in {checked.messages:,} messages, with {checked.clients} clients")
    with fanout.serving(peers=extent.peers) as servers:
        measured = fanout.measure(servers, extent.rounds, extent.seconds, tell)
    yield from fanout.rows(measured, checked)


def _compression(extent: Extent, tell: Tell) -> Iterator[Row]:
    yield from fanout.compression_rows(extent.rounds, extent.seconds, tell)


def _ingest(extent: Extent, tell: Tell) -> Iterator[Row]:
    yield ingest.cost_row(ingest.events_cost(EVENT_RATE, extent.rounds, extent.seconds, tell))
    yield ingest.saturated_row(ingest.saturate(extent.rounds, extent.seconds, tell))


def _quiet(extent: Extent, _: Tell) -> Iterator[Row]:
    yield quiet.cpu_row(extent.rounds, extent.seconds, quiet.STEADY_AFTER_S)


def _memory(_: Extent, tell: Tell) -> Iterator[Row]:
    simulated = [memory.bytes_per_event(rate, minutes, tell) for rate, minutes in memory.MINUTES.items()]
    yield memory.row([*simulated, memory.bytes_per_event(*memory.REAL_MIX, tell, is_real_mix=True)])


def _history(extent: Extent, tell: Tell) -> Iterator[Row]:
    yield from history.rows(history.read_times(history.MINUTES, extent.rounds, tell))


def _past(extent: Extent, tell: Tell) -> Iterator[Row]:
    yield from past.rows(past.measure(extent.rounds, tell))


def _playback(extent: Extent, tell: Tell) -> Iterator[Row]:
    yield from playback.measure(extent.rounds, tell)


def _search(extent: Extent, tell: Tell) -> Iterator[Row]:
    yield from search.measure(extent.rounds, tell)


def _storage(extent: Extent, tell: Tell) -> Iterator[Row]:
    yield from storage.measure(extent.rounds, tell)


def _failures(extent: Extent, tell: Tell) -> Iterator[Row]:
    yield from failures.measure(extent.rounds, tell)


def _dashboards(_: Extent, tell: Tell) -> Iterator[Row]:
    yield dashboards.row(tell)


def _joining(_: Extent, tell: Tell) -> Iterator[Row]:
    yield from joining.rows(tell)


def _flood(crowd: str) -> Callable[[Extent, Tell], Iterator[Row]]:
    def measured(_extent: Extent, _tell: Tell) -> Iterator[Row]:
        yield overload.flood_row(crowd)

    return measured


def _flood_curve(extent: Extent, tell: Tell) -> Iterator[Row]:
    yield overload.curve_row(extent.rounds, tell)


def _day(extent: Extent, tell: Tell) -> Iterator[Row]:
    yield from day.measure(extent.rounds, extent.day_directory, tell)


MEASUREMENTS: dict[str, Callable[[Extent, Tell], Iterator[Row]]] = {
    "fanout": _fanout,
    "compression": _compression,
    "ingest": _ingest,
    "quiet": _quiet,
    "memory": _memory,
    "history": _history,
    "past": _past,
    "playback": _playback,
    "search": _search,
    "storage": _storage,
    "failures": _failures,
    "dashboards": _dashboards,
    "joining": _joining,
    **{f"flood-{crowd}": _flood(crowd) for crowd in overload.CROWDS},
    "flood-curve": _flood_curve,
    "day": _day,
}
"""In the order in which they run."""
