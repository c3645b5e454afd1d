"""The fields of ``/api/stats``. A new field is one entry in one of these tables.

``vizd/monitoring/health.py`` makes the answer from the tables, and ``StatsEndpoint`` its schema in the OpenAPI
document. The table "Statistics" in ``docs/reference/http.md`` is generated from them, too.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from vizd import __version__
from vizd.events.catalogue import TYPES
from vizd.schema.schema import (
    BOOLEAN,
    COUNT,
    MAX_U64,
    MS,
    STRING,
    U32,
    Schema,
    array,
    integer,
    map_of,
    nullable,
    object_with,
    ref,
    string_enum,
    with_description,
)

__all__ = ["CLIENT_SCHEMA", "PUBLISHER_FIELDS", "STATS", "Statistic", "fields_schema", "read_fields"]


@dataclass(frozen=True, slots=True)
class Statistic:
    """A field of the answer, or of an object in it.

    :ivar schema: its type.
    :ivar meaning: its description, as a phrase without a full stop.
    :ivar value: reads the value from a source object. The docstring of each table names its source.
    """

    name: str
    schema: Schema
    meaning: str
    value: Callable[[Any], Any]


def read_fields(fields: Iterable[Statistic], source: Any) -> dict[str, Any]:
    """Return the values that ``fields`` read from ``source``, by name."""
    return {field.name: field.value(source) for field in fields}


def fields_schema(fields: Iterable[Statistic]) -> Schema:
    """Return the schema of an object with ``fields``."""
    return object_with({field.name: with_description(field.schema, field.meaning) for field in fields})


_SIGNED = integer(minimum=-MAX_U64)
_COUNTS_BY_NAME = map_of(COUNT)

_INGEST_FIELDS = (
    Statistic("duplicates", COUNT, "events that were received again", lambda daemon: daemon.totals.duplicates),
    Statistic("invalid", COUNT, "events with an invalid field", lambda daemon: daemon.totals.invalid),
    Statistic(
        "unknown", COUNT, "events of kinds that this version does not know", lambda daemon: daemon.totals.unknown
    ),
    Statistic("lost", COUNT, "events that a node dropped or that never arrived", lambda daemon: daemon.totals.lost),
    Statistic(
        "waiting", COUNT, "received events that are not in a window yet", lambda daemon: daemon.inbox.event_count
    ),
)
"""The fields of ``ingest``. Their source is that of ``STATS``."""

_ARCHIVE_FIELDS = (
    Statistic("incidents", COUNT, "number of incidents", lambda archive: len(archive.catalog.entries)),
    Statistic("bytes", COUNT, "size of their files", lambda archive: archive.catalog.size_bytes),
    Statistic("errors", COUNT, "failures to write, read or delete a file", lambda archive: archive.disk.error_count),
    Statistic("last_error", nullable(STRING), "the last of them", lambda archive: archive.disk.last_error),
)
"""The fields of ``archive``. Their source is the ``Archive``."""


def _read_archive(daemon: Any) -> dict[str, Any] | None:
    if daemon.archive is None:
        return None
    return read_fields(_ARCHIVE_FIELDS, daemon.archive)


PUBLISHER_FIELDS = (
    Statistic("node", U32, "number of the node", lambda stream: stream.known.publisher.node),
    Statistic("name", STRING, "name of the node", lambda stream: stream.known.publisher.name),
    Statistic("version", STRING, "its `node_version`; can be empty", lambda stream: stream.version),
    Statistic("connected", BOOLEAN, "false if the node has sent nothing for 5 s", lambda stream: not stream.silent),
    Statistic("stored_through", integer(), "highest stored seq", lambda stream: stream.known.stored_through),
    Statistic("received", COUNT, "accepted events", lambda stream: stream.known.received),
    Statistic("duplicates", COUNT, "as in `ingest`", lambda stream: stream.known.duplicates),
    Statistic("invalid", COUNT, "as in `ingest`", lambda stream: stream.known.invalid),
    Statistic("unknown", COUNT, "as in `ingest`", lambda stream: stream.known.unknown),
    Statistic("lost", COUNT, "as in `ingest`", lambda stream: stream.known.lost),
    Statistic("skew_ms", nullable(_SIGNED), "the node's clock minus the daemon's", lambda stream: stream.known.skew_ms),
)
"""The fields of each item of ``publishers``. Their source is a ``Stream`` of ``vizd/ingest/registry.py``."""

_FILTER_LISTS = {
    "types": array(string_enum([event_type.name for event_type in TYPES])),
    # The other names are no enums: a generated client would refuse the answer of a daemon that knows a further one.
    "kinds": array(STRING),
    "nodes": array(U32),
    "shards": array(U32),
    "excluded_types": array(STRING),
    "excluded_kinds": array(STRING),
    "excluded_nodes": array(U32),
    "excluded_shards": array(U32),
}
CLIENT_SCHEMA = object_with(
    {
        "peer": with_description(STRING, "address of the client"),
        "encoding": with_description(string_enum(("json", "messagepack")), "`json` or `messagepack`"),
        "filter": object_with(
            {},
            _FILTER_LISTS,
            "whole `types`, single `kinds`, `nodes` and `shards`; and `excluded_types`, `excluded_kinds`,"
            " `excluded_nodes` and `excluded_shards`. Empty lists are left out",
        ),
        "paused": with_description(BOOLEAN, "whether the client has paused the stream"),
        "lag_windows": with_description(COUNT, "windows of the log that are not sent to the client yet"),
        "lag_ms": with_description(_SIGNED, "how long the first of these windows has been in the log"),
        "gaps": with_description(_COUNTS_BY_NAME, "gaps sent to the client, by reason"),
        "batches_sent": with_description(COUNT, "batches sent to the client"),
        "events_sent": with_description(COUNT, "events in these batches"),
        "bytes_sent": with_description(COUNT, "bytes sent to the client, without the framing of WebSocket and TLS"),
    },
    optional={"max_kbps": with_description(COUNT, "its budget, if it has one")},
)
"""Each item of ``clients``. ``Session.stats_fields`` in ``vizd/stream/session.py`` returns all values but ``peer``."""

STATS = (
    Statistic("version", STRING, "version of the daemon", lambda daemon: __version__),
    Statistic("cluster_name", nullable(STRING), "`--cluster-name`, if it is set", lambda daemon: daemon.cluster_name),
    Statistic("uptime_ms", COUNT, "time since the start of the daemon", lambda daemon: daemon.uptime_ms),
    Statistic(
        "total_events_received",
        COUNT,
        "stored events, without duplicate, invalid and unknown ones",
        lambda daemon: daemon.log.head.total_events,
    ),
    Statistic("total_batches_sent", COUNT, "batches sent to clients", lambda daemon: daemon.traffic.batches),
    Statistic("total_events_sent", COUNT, "events in these batches", lambda daemon: daemon.traffic.events),
    Statistic("buffer_size", COUNT, "windows in the log", lambda daemon: daemon.log.head.seq - daemon.log.oldest.seq),
    Statistic(
        "buffer_events",
        COUNT,
        "events in the log",
        lambda daemon: daemon.log.head.total_events - daemon.log.oldest.total_events,
    ),
    Statistic("buffer_bytes", COUNT, "size of the log in bytes", lambda daemon: daemon.log.memory_bytes),
    Statistic(
        "retention_ms",
        COUNT,
        "the time span that the log has stored so far, from its oldest to its newest window",
        lambda daemon: daemon.log.retention_ms,
    ),
    Statistic(
        "retention_bound",
        string_enum(("minutes", "bytes")),
        "the limit up to which `retention_ms` grows: `minutes` or `bytes`",
        lambda daemon: "bytes" if daemon.log.is_trimmed_by_size else "minutes",
    ),
    Statistic(
        "oldest_event_ms",
        nullable(MS),
        "the start of the oldest window that has events; `null` if the log has no events",
        lambda daemon: daemon.log.oldest_event_ms,
    ),
    Statistic(
        "newest_event_ms",
        nullable(MS),
        "the end of the newest window that has events; `null` if the log has no events",
        lambda daemon: daemon.log.newest_event_ms,
    ),
    Statistic("connected_clients", COUNT, "number of WebSocket clients", lambda daemon: len(daemon.clients)),
    Statistic(
        "clients", array(ref("StatsClient")), "the WebSocket clients", lambda daemon: daemon.clients.stats_fields()
    ),
    Statistic(
        "connected_publishers",
        COUNT,
        "number of connected nodes",
        lambda daemon: sum(not stream.silent for stream in daemon.streams),
    ),
    Statistic(
        "grpc",
        object_with({"interfaces": array(STRING), "port": integer(maximum=65535)}),
        "`interfaces` and `port` of the gRPC server",
        lambda daemon: {"interfaces": list(daemon.grpc_hosts), "port": daemon.grpc_port},
    ),
    Statistic(
        "daemon_id",
        STRING,
        "random, and new with each start; but the daemons of one Redis share that of their log. Empty for a file",
        lambda daemon: daemon.daemon_id,
    ),
    Statistic(
        "http_port",
        integer(maximum=65535),
        "the port on which the daemon listens for HTTP; 0 for an opened file",
        lambda daemon: daemon.http_port,
    ),
    Statistic(
        "ingest",
        fields_schema(_INGEST_FIELDS),
        "events of all nodes since the start of the daemon",
        lambda daemon: read_fields(_INGEST_FIELDS, daemon),
    ),
    Statistic(
        "publishers",
        array(ref("StatsPublisher")),
        "the open streams of nodes",
        lambda daemon: [read_fields(PUBLISHER_FIELDS, stream) for stream in daemon.streams],
    ),
    Statistic(
        "simulated_nodes",
        array(COUNT),
        "the members that are simulated or replayed, also those that are down",
        lambda daemon: list(daemon.simulated_nodes),
    ),
    Statistic(
        "archive",
        nullable(fields_schema(_ARCHIVE_FIELDS)),
        "`null` without an archive. Otherwise `incidents` is the number of archived incidents, and `bytes` the size of"
        " their files. `errors` counts the failures to write, read or delete a file, and `last_error` is the message of"
        " the last failure, or `null`",
        _read_archive,
    ),
    Statistic("tick_late_ms", COUNT, "how late the tick is", lambda daemon: max(0, int(daemon.tick_late_s * 1000))),
    Statistic("tick_failures", COUNT, "number of failed ticks", lambda daemon: daemon.tick_failures),
    Statistic(
        "closes",
        _COUNTS_BY_NAME,
        "closed WebSocket connections, by close code",
        lambda daemon: {str(code): count for code, count in sorted(daemon.clients.closes.items())},
    ),
    Statistic(
        "refusals",
        _COUNTS_BY_NAME,
        "refused requests and calls, by reason",
        lambda daemon: dict(sorted(daemon.refusals.items())),
    ),
)
"""All fields, in the order of the answer. Their source is ``StatsSource`` in ``vizd/monitoring/health.py``."""
