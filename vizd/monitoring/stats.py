"""Makes the answer of ``/api/stats``, for a running daemon and for an opened file."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from vizd import __version__
from vizd.diagnosis.archive.service import Archive
from vizd.eventlog.interfaces import ILog
from vizd.ingest.inbox import Inbox
from vizd.ingest.registry import Stream, Totals
from vizd.messages.daemon import ArchiveStats, Stats, StatsPublisher
from vizd.stream.traffic import Traffic
from vizd.web.websocket.clients import Clients

__all__ = ["StatsSource", "read_stats"]


@dataclass(frozen=True, slots=True)
class StatsSource:
    """What the values of ``/api/stats`` are read from.

    :ivar traffic: what was sent to all clients since the start.
    :ivar tick_late_s: how long the next tick is overdue; 0 or less if it is not.
    :ivar grpc_hosts: the addresses on which the gRPC port is open.
    :ivar inbox: the received events that wait for the next tick.
    :ivar totals: the counts of the events of all nodes since the start.
    :ivar streams: the open streams of nodes, copied in one step, because another thread changes them.
    :ivar simulated_nodes: the members that are simulated, also those that are down.
    :ivar refusals: the number of refused requests, by error code.
    """

    uptime_ms: int
    log: ILog
    clients: Clients
    traffic: Traffic
    tick_late_s: float
    tick_failures: int
    daemon_id: str
    grpc_hosts: Sequence[str]
    grpc_port: int
    http_port: int
    inbox: Inbox
    totals: Totals
    streams: Sequence[Stream]
    simulated_nodes: Sequence[int]
    refusals: Mapping[str, int]
    archive: Archive | None
    cluster_name: str | None


def read_stats(source: StatsSource) -> Stats:
    """Return the present values."""
    log = source.log
    totals = source.totals
    return {
        "version": __version__,
        "cluster_name": source.cluster_name,
        "uptime_ms": source.uptime_ms,
        "total_events_received": log.head.total_events,
        "total_batches_sent": source.traffic.batches,
        "total_events_sent": source.traffic.events,
        "buffer_size": log.head.seq - log.oldest.seq,
        "buffer_events": log.head.total_events - log.oldest.total_events,
        "buffer_bytes": log.memory_bytes,
        "retention_ms": log.retention_ms,
        "retention_bound": "bytes" if log.is_trimmed_by_size else "minutes",
        "oldest_event_ms": log.oldest_event_ms,
        "newest_event_ms": log.newest_event_ms,
        "connected_clients": len(source.clients),
        "clients": source.clients.stats_fields(),
        "connected_publishers": sum(not stream.silent for stream in source.streams),
        "grpc": {"interfaces": list(source.grpc_hosts), "port": source.grpc_port},
        "daemon_id": source.daemon_id,
        "http_port": source.http_port,
        "ingest": {
            "duplicates": totals.duplicates,
            "invalid": totals.invalid,
            "unknown": totals.unknown,
            "lost": totals.lost,
            "waiting": source.inbox.event_count,
        },
        "publishers": [_publisher_stats(stream) for stream in source.streams],
        "simulated_nodes": list(source.simulated_nodes),
        "archive": None if source.archive is None else _archive_stats(source.archive),
        "tick_late_ms": max(0, int(source.tick_late_s * 1000)),
        "tick_failures": source.tick_failures,
        "closes": {str(code): count for code, count in sorted(source.clients.closes.items())},
        "refusals": dict(sorted(source.refusals.items())),
    }


def _publisher_stats(stream: Stream) -> StatsPublisher:
    known = stream.known
    return {
        "node": known.publisher.node,
        "name": known.publisher.name,
        "version": stream.version,
        "connected": not stream.silent,
        "stored_through": known.stored_through,
        "received": known.received,
        "duplicates": known.duplicates,
        "invalid": known.invalid,
        "unknown": known.unknown,
        "lost": known.lost,
        "skew_ms": known.skew_ms,
    }


def _archive_stats(archive: Archive) -> ArchiveStats:
    return {
        "incidents": len(archive.catalog.entries),
        "bytes": archive.catalog.size_bytes,
        "errors": archive.disk.error_count,
        "last_error": archive.disk.last_error,
    }
