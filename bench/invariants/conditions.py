"""The validators for a whole run: the publishers, ``/api/stats``, the daemon's memory and its end.

Each takes the measurements of the run, and yields the violations as texts.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from bench.harness.figures import MIB

if TYPE_CHECKING:
    from bench.invariants.run import Ran

__all__ = ["broken_conditions"]

FLAT_SHARE = 0.15
"""The permitted excess of the memory in the last minute over the median of the run."""
FLAT_FROM_S = 240.0
"""In a shorter run, the log is still filling."""
MIN_RATE_SHARE = 0.95
"""A steady run below this share of the requested rate does not test that rate."""
LAST_ACK_S = 0.5
"""The time for the last ack and the end of the publishers. It would be a large share of a short run."""
MAX_LATE_MS = 30_000
"""For a batch of a steady run: three times the permitted lag of a client."""
MAX_COMPLAINTS = 5


def _all_events_are_acked_and_stored(ran: Ran) -> Iterator[str]:
    if ran.acked != ran.checked.stored:
        yield f"the acked events are not those of the log: acked {ran.acked}, stored {ran.checked.stored}"
    acked = sum(ran.acked.values())
    if acked != ran.expected:
        yield f"events were not acked in time: {acked:,} acked of {ran.expected:,}"


def _stats_count_what_was_received(ran: Ran) -> Iterator[str]:
    received = ran.stats.get("total_events_received")
    acked = sum(ran.acked.values())
    if received != acked:
        yield f"/api/stats: {received} events received, {acked} acked"
    ingest = ran.stats.get("ingest", {})
    for name in ("lost", "invalid", "unknown", "waiting"):
        if ingest.get(name):
            yield f"/api/stats: {ingest[name]} events {name}"
    if ran.stats.get("tick_failures"):
        yield f"/api/stats: {ran.stats['tick_failures']} ticks failed"


def _memory_is_bounded(ran: Ran) -> Iterator[str]:
    if ran.rss_peak_bytes > ran.rss_bound_bytes:
        yield f"memory is not bounded: {ran.rss_peak_bytes / MIB:,.0f} MiB, limit {ran.rss_bound_bytes / MIB:,.0f}"
    log_bytes = max(sample.log_bytes for sample in ran.samples)
    if ran.options.fault is None and log_bytes > ran.options.buffer_mb * MIB:
        yield f"/api/stats: buffer_bytes reached {log_bytes:,}, beyond --buffer-mb"
    _first, median, last = ran.rss_minutes
    # A steady run has the daemon's default --buffer-mb, which can take an hour to fill.
    must_be_flat = ran.options.seconds >= FLAT_FROM_S and not ran.options.steady
    if must_be_flat and last > median * (1 + FLAT_SHARE):
        yield "memory grows: the last minute is above the median of the run"


def _the_daemon_ends_well(ran: Ran) -> Iterator[str]:
    if ran.exit_status != 0:
        yield f"the daemon's exit status is {ran.exit_status}"
    for line in ran.complaints[:MAX_COMPLAINTS]:
        yield f"the daemon's log: {line}"


# The following hold only in a steady run, in which no publisher is killed and no client stalls or leaves.


def _publishers_keep_their_rate_and_streams(ran: Ran) -> Iterator[str]:
    if ran.published_s > ran.options.seconds / MIN_RATE_SHARE + LAST_ACK_S:
        yield f"the daemon took {ran.events_per_s:,.0f} events/s instead of {ran.options.rate:,}"
    for node, streams in ran.streams.items():
        if streams != 1:
            yield f"node {node} had {streams} streams"
    duplicates = ran.stats["ingest"]["duplicates"]
    if duplicates:
        yield f"/api/stats: {duplicates} duplicates"


def _stats_count_what_was_sent(ran: Ran) -> Iterator[str]:
    received = {
        "total_events_sent": sum(row.events for row in ran.checked.rows),
        "total_batches_sent": sum(row.batches for row in ran.checked.rows),
    }
    for name, count in received.items():
        if ran.stats[name] != count:
            yield f"/api/stats: {name} is {ran.stats[name]:,}, but all clients together received {count:,}"


def _clients_keep_up(ran: Ran) -> Iterator[str]:
    for row in ran.checked.rows:
        if row.gaps:
            yield f"{row.kind}: {row.gaps.total()} gaps"
        latest_ms = max(row.late_ms, default=0)
        if latest_ms > MAX_LATE_MS:
            yield f"{row.kind}: a batch arrived {latest_ms / 1000:.0f} s late"


_ALWAYS = (_all_events_are_acked_and_stored, _stats_count_what_was_received, _memory_is_bounded, _the_daemon_ends_well)
_IF_STEADY = (_publishers_keep_their_rate_and_streams, _stats_count_what_was_sent, _clients_keep_up)


def broken_conditions(ran: Ran) -> list[str]:
    """Return the violations of the whole run."""
    validators = list(_ALWAYS)
    if ran.options.steady:
        validators += _IF_STEADY
    return [text for validator in validators for text in validator(ran)]
