"""The answers about the daemon itself: ``/health``, ``/ready`` and ``/api/stats``.

``vizd.messages.fields`` explains the annotations. The table "Statistics" in ``docs/reference/http.md`` is generated
from ``Stats``.
"""

from typing import Annotated, Any, NotRequired, TypedDict

from vizd.messages.fields import U32, Format, Ms, Ref
from vizd.messages.websocket import FileInfo

__all__ = ["ArchiveStats", "Health", "Ready", "Stats", "StatsClient", "StatsPublisher"]

_Reasons = Annotated[list[str], "what is wrong; missing if nothing is"]
_AsInIngest = Annotated[int, "as in `ingest`"]


class Health(TypedDict):
    """Whether the daemon works."""

    status: Annotated[str, ("ok", "degraded", "unhealthy")]
    version: str
    reasons: NotRequired[_Reasons]
    warnings: NotRequired[Annotated[list[str], "the `reasons` that prevent no alarm; missing if there are none"]]


class Ready(TypedDict):
    """Whether the daemon accepts connections."""

    status: Annotated[str, ("ready", "not ready")]
    reasons: NotRequired[_Reasons]


class _Filter(TypedDict):
    """The keys that this daemon sends in ``StatsClient.filter``."""

    types: NotRequired[list[Annotated[str, Format.EVENT_TYPE]]]
    # The other names are no enums: a generated client would refuse the answer of a daemon that knows a further one.
    kinds: NotRequired[list[str]]
    nodes: NotRequired[list[U32]]
    shards: NotRequired[list[U32]]
    excluded_types: NotRequired[list[str]]
    excluded_kinds: NotRequired[list[str]]
    excluded_nodes: NotRequired[list[U32]]
    excluded_shards: NotRequired[list[U32]]


class StatsClient(TypedDict):
    """A WebSocket client."""

    peer: Annotated[str, "address of the client"]
    encoding: Annotated[str, ("json", "messagepack"), "`json` or `messagepack`"]
    filter: Annotated[
        _Filter,
        "whole `types`, single `kinds`, `nodes` and `shards`; and `excluded_types`, `excluded_kinds`,"
        " `excluded_nodes` and `excluded_shards`. Empty lists are left out",
    ]
    paused: Annotated[bool, "whether the client has paused the stream"]
    lag_windows: Annotated[int, "windows of the log that are not sent to the client yet"]
    lag_ms: Annotated[int, Format.SIGNED, "how long the first of these windows has been in the log"]
    gaps: Annotated[dict[str, int], "gaps sent to the client, by reason"]
    batches_sent: Annotated[int, "batches sent to the client"]
    events_sent: Annotated[int, "events in these batches"]
    bytes_sent: Annotated[int, "bytes sent to the client, without the framing of WebSocket and TLS"]
    max_kbps: NotRequired[Annotated[int, "its budget, if it has one"]]


class StatsPublisher(TypedDict):
    """The open stream of a node."""

    node: Annotated[U32, "number of the node"]
    name: Annotated[str, "name of the node"]
    version: Annotated[str, "its `node_version`; can be empty"]
    connected: Annotated[bool, "false if the node has sent nothing for 5 s"]
    stored_through: Annotated[int, Format.U64, "highest stored seq"]
    received: Annotated[int, "accepted events"]
    duplicates: _AsInIngest
    invalid: _AsInIngest
    unknown: _AsInIngest
    lost: _AsInIngest
    skew_ms: Annotated[int | None, Format.SIGNED, "the node's clock minus the daemon's"]


class _Grpc(TypedDict):
    interfaces: list[str]
    port: Annotated[int, Format.PORT]


class _Ingest(TypedDict):
    duplicates: Annotated[int, "events that were received again"]
    invalid: Annotated[int, "events with an invalid field"]
    unknown: Annotated[int, "events of kinds that this version does not know"]
    lost: Annotated[int, "events that a node dropped or that never arrived"]
    waiting: Annotated[int, "received events that are not in a window yet"]


class ArchiveStats(TypedDict):
    """The size and the errors of the archive."""

    incidents: Annotated[int, "number of incidents"]
    bytes: Annotated[int, "size of their files"]
    errors: Annotated[int, "failures to write, read or delete a file"]
    last_error: Annotated[str | None, "the last of them"]


class Stats(TypedDict):
    """Counters of the daemon, its clients and its publishers."""

    version: Annotated[str, "version of the daemon"]
    cluster_name: Annotated[str | None, "`--cluster-name`, if it is set"]
    uptime_ms: Annotated[int, "time since the start of the daemon"]
    total_events_received: Annotated[int, "stored events, without duplicate, invalid and unknown ones"]
    total_batches_sent: Annotated[int, "batches sent to clients"]
    total_events_sent: Annotated[int, "events in these batches"]
    buffer_size: Annotated[int, "windows in the log"]
    buffer_events: Annotated[int, "events in the log"]
    buffer_bytes: Annotated[int, "size of the log in bytes"]
    retention_ms: Annotated[int, "the time span that the log has stored so far, from its oldest to its newest window"]
    retention_bound: Annotated[
        str, ("minutes", "bytes"), "the limit up to which `retention_ms` grows: `minutes` or `bytes`"
    ]
    oldest_event_ms: Annotated[
        Ms | None, "the start of the oldest window that has events; `null` if the log has no events"
    ]
    newest_event_ms: Annotated[
        Ms | None, "the end of the newest window that has events; `null` if the log has no events"
    ]
    connected_clients: Annotated[int, "number of WebSocket clients"]
    clients: Annotated[list[Annotated[StatsClient, Ref("StatsClient")]], "the WebSocket clients"]
    connected_publishers: Annotated[int, "number of connected nodes"]
    grpc: Annotated[_Grpc, "`interfaces` and `port` of the gRPC server"]
    daemon_id: Annotated[
        str, "random, and new with each start; but the daemons of one Redis share that of their log. Empty for a file"
    ]
    http_port: Annotated[int, Format.PORT, "the port on which the daemon listens for HTTP; 0 for an opened file"]
    ingest: Annotated[_Ingest, "events of all nodes since the start of the daemon"]
    publishers: Annotated[list[Annotated[StatsPublisher, Ref("StatsPublisher")]], "the open streams of nodes"]
    simulated_nodes: Annotated[list[int], "the members that are simulated or replayed, also those that are down"]
    archive: Annotated[
        ArchiveStats | None,
        "`null` without an archive. Otherwise `incidents` is the number of archived incidents, and `bytes` the size of"
        " their files. `errors` counts the failures to write, read or delete a file, and `last_error` is the message of"
        " the last failure, or `null`",
    ]
    tick_late_ms: Annotated[int, "how late the tick is"]
    tick_failures: Annotated[int, "number of failed ticks"]
    closes: Annotated[dict[str, int], "closed WebSocket connections, by close code"]
    refusals: Annotated[dict[str, int], "refused requests and calls, by reason"]
    file: NotRequired[Annotated[dict[str, Any], FileInfo, "only if an incident file is served"]]
