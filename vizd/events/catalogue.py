"""The catalogue: all kinds of events that a node can report.

The protobuf decoder, the JSON encoder, validation, the filters, the texts in ``vizctl`` and on the page, and the table
in ``docs/reference/events.md`` all read ``TYPES``. A new kind needs one entry here and one message in ``vizd.proto``;
then ``python tools/generate.py`` updates the generated files. ``definitions`` describes the parts of an entry,
``text_template`` the braces and brackets in its texts, and ``to_json`` how fields are read, checked and written.

The first eight types are those of NoriKV's crate ``nori-observe``. ``vizd.watch`` publishes the other two. The
publishers add the kinds of ``Lsm`` about the probe of the disk and about operations.
"""

from vizd.events.definitions import LOG_AGE, OWNER_SHARD, EventClass, EventType, Field, Kind, parse_fields

__all__ = [
    "KINDS",
    "OWNER_SHARD",
    "REASON_TEXTS",
    "TYPES",
    "TYPES_BY_NAME",
    "EventClass",
    "EventType",
    "Field",
    "Kind",
]

TRANSITION = EventClass.TRANSITION
PHASE = EventClass.PHASE
GAUGE = EventClass.GAUGE
LOG = EventClass.LOG

REASON_TEXTS = {"MemtableSize": "memtable full", "WalAge": "WAL old", "Manual": "manual"}
"""How the values of type ``reason`` are described to people."""


def _kind(
    name: str,
    event_class: EventClass,
    *,
    fields: str = "",
    key: str = "",
    lifecycle: str = "",
    text: str,
    page_text: str = "",
    topic: str = "",
    is_warning: bool = False,
    subject: str = "",
    matches_publisher: bool = False,
    expires_after_ms: int | None = None,
) -> Kind:
    """Return a ``Kind``, whose docstring describes the parameters.

    :param name: empty for a type that has only this kind.
    :param fields: a text such as ``"seg u64, ms u32"``, for ``parse_fields``.
    :param key: a text such as ``"node shard"``.
    :param lifecycle: by default the name, so that an event replaces only those of its own kind.
    """
    return Kind(
        name=name,
        fields=parse_fields(fields),
        event_class=event_class,
        text=text,
        key=tuple(key.split()),
        lifecycle=lifecycle or name,
        subject=subject,
        matches_publisher=matches_publisher,
        expires_after_ms=expires_after_ms,
        page_text=page_text,
        topic=topic,
        is_warning=is_warning,
    )


_WAL = EventType(
    name="Wal",
    oneof_field="wal",
    fields=parse_fields("node u32, seg u64"),
    subject="node",
    shard=OWNER_SHARD,
    kinds=(
        _kind("SegmentRoll", LOG, fields="bytes u64", text="segment rolled, [{bytes:bytes}]"),
        _kind("Fsync", GAUGE, fields="ms u32", key="node shard", text="fsync [{ms:ms}]"),
        _kind(
            "CorruptionTruncated",
            TRANSITION,
            key="node shard",
            expires_after_ms=LOG_AGE,
            text="corrupt tail truncated",
            page_text="tail cut after a crash",
            is_warning=True,
        ),
        _kind("SegmentGc", LOG, text="segment removed"),
    ),
)

_COMPACTION = EventType(
    name="Compaction",
    oneof_field="compaction",
    fields=parse_fields("node u32, level u8"),
    subject="node",
    shard=OWNER_SHARD,
    label="Comp",
    kinds=(
        _kind("Scheduled", PHASE, key="node shard level", lifecycle="compaction", text="{level:levels} queued"),
        _kind("Start", PHASE, key="node shard level", lifecycle="compaction", text="{level:levels} started"),
        _kind(
            "Progress",
            PHASE,
            fields="pct u8",
            key="node shard level",
            lifecycle="compaction",
            text="{level:levels} {pct:percent}",
        ),
        _kind(
            "Finish",
            PHASE,
            fields="in_bytes u64, out_bytes u64",
            key="node shard level",
            lifecycle="compaction",
            text="{level:levels} done, [{in_bytes,out_bytes:bytes_change}]",
        ),
        _kind(
            "BanditSelection",
            GAUGE,
            fields="slot_id u32, explored bool, ucb_score f64, avg_reward f64, selection_count u64",
            key="node shard level slot_id",
            text="L{level} selects slot {slot_id}",
        ),
        _kind(
            "BanditReward",
            GAUGE,
            fields="slot_id u32, reward f64, bytes_written u64, heat_score f32",
            key="node shard level slot_id",
            text="L{level} slot {slot_id} reward [{reward}]",
        ),
        _kind(
            "GuardRebalance",
            LOG,
            fields="old_guard_count u64, new_guard_count u64, total_files u64, imbalance_ratio f64",
            text="L{level} guards, [{old_guard_count,new_guard_count:change}]",
        ),
    ),
)

_LSM = EventType(
    name="Lsm",
    oneof_field="lsm",
    fields=parse_fields("node u32"),
    subject="node",
    shard=OWNER_SHARD,
    kinds=(
        _kind("FlushTriggered", LOG, fields="reason reason, memtable_bytes u64", text="flush requested: [{reason}]"),
        _kind(
            "FlushStart",
            PHASE,
            fields="seqno_min u64, seqno_max u64",
            key="node shard",
            lifecycle="flush",
            text="flush started",
        ),
        _kind(
            "FlushComplete",
            PHASE,
            fields="file_number u64, bytes u64, entries u64",
            key="node shard",
            lifecycle="flush",
            text="flush done, [{bytes:bytes}]",
        ),
        # A stall is reported repeatedly while it lasts, and its end is not reported. So the event expires soon.
        _kind(
            "L0Stall",
            PHASE,
            fields="file_count u64, threshold u64",
            key="node shard",
            expires_after_ms=5_000,
            text="L0 stall, {file_count} files",
            is_warning=True,
        ),
        _kind("L0AdmissionStart", LOG, fields="file_number u64", text="L0 admission started"),
        _kind(
            "L0AdmissionComplete", LOG, fields="file_number u64, target_slot u32", text="L0 file in slot {target_slot}"
        ),
        _kind(
            "GuardAdjustment",
            PHASE,
            fields="level u8, new_guard_count u64",
            key="node shard level",
            text="L{level} has {new_guard_count} guards",
        ),
        _kind(
            "WritePressureUpdate",
            GAUGE,
            fields="ratio f32, high bool, threshold f32",
            key="node shard",
            expires_after_ms=60_000,
            text="pressure {ratio}",
        ),
        # These are phases so that they do not wait behind the fsyncs of a busy node, and are not dropped with them.
        _kind(
            "DiskProbe",
            PHASE,
            fields="ms u32, free_bytes u64, total_bytes u64",
            key="node",
            lifecycle="probe",
            expires_after_ms=60_000,
            text="disk probe, {free_bytes,total_bytes:space}, [{ms:ms}]",
        ),
        _kind(
            "DiskProbePending",
            PHASE,
            fields="ms u32",
            key="node",
            lifecycle="probe",
            expires_after_ms=60_000,
            text="disk probe waits for [{ms:ms}]",
        ),
        _kind(
            "DiskProbeFailed",
            PHASE,
            fields="ms u32, error string, full bool",
            key="node",
            lifecycle="probe",
            expires_after_ms=60_000,
            text="disk probe failed: {error}",
        ),
        _kind(
            "Operations",
            GAUGE,
            fields="reads_begun u32, reads_ended u32, writes_begun u32, writes_ended u32",
            key="node shard",
            expires_after_ms=5_000,
            text="reads: {reads_begun} begun, {reads_ended} ended; writes: {writes_begun} begun, {writes_ended} ended",
            page_text="begun: reads {reads_begun}, writes {writes_begun}",
        ),
        # The publisher finds these. The sums of ``Operations`` would show false ones after each lost event.
        _kind(
            "WritesOverdue",
            PHASE,
            fields="count u32",
            key="node shard",
            expires_after_ms=60_000,
            text="writes not ended after 5 s: [{count}]",
        ),
    ),
)

_RAFT = EventType(
    name="Raft",
    oneof_field="raft",
    fields=parse_fields("shard u32, term u64"),
    shard="shard",
    kinds=(
        _kind(
            "VoteReq",
            LOG,
            fields="from u32 = from_node",
            subject="from",
            text="{from:node} asks for votes, [term {term}]",
            topic="election",
        ),
        _kind(
            "VoteGranted",
            LOG,
            fields="from u32 = from_node",
            subject="from",
            text="{from:node} votes for {publisher:node}, [term {term}]",
            topic="election",
        ),
        _kind(
            "LeaderElected",
            TRANSITION,
            fields="node u32",
            key="shard",
            lifecycle="leadership",
            subject="node",
            matches_publisher=True,
            text="{node,publisher:node} elected, [term {term}]",
            topic="election",
        ),
        _kind(
            "StepDown",
            TRANSITION,
            key="shard",
            lifecycle="leadership",
            text="{publisher:node} steps down, [term {term}]",
        ),
    ),
)

_SWIM = EventType(
    name="Swim",
    oneof_field="swim",
    fields=parse_fields("node u32"),
    subject="node",
    has_enum_kind=True,
    kinds=(
        _kind("Alive", TRANSITION, key="node", lifecycle="membership", text="alive"),
        _kind("Suspect", TRANSITION, key="node", lifecycle="membership", text="suspect", is_warning=True),
        _kind(
            "Confirm",
            TRANSITION,
            key="node",
            lifecycle="membership",
            expires_after_ms=LOG_AGE,
            text="confirmed dead",
            topic="death died",
            is_warning=True,
        ),
        _kind("Leave", TRANSITION, key="node", lifecycle="membership", expires_after_ms=LOG_AGE, text="left"),
    ),
)

_SHARD = EventType(
    name="Shard",
    oneof_field="shard",
    fields=parse_fields("shard u32"),
    shard="shard",
    has_enum_kind=True,
    kinds=(
        _kind("Plan", TRANSITION, key="shard", lifecycle="move", text="move planned"),
        _kind("SnapshotStart", TRANSITION, key="shard", lifecycle="move", text="snapshot started"),
        _kind("SnapshotDone", TRANSITION, key="shard", lifecycle="move", text="snapshot done"),
        _kind("Cutover", TRANSITION, key="shard", lifecycle="move", text="cut over"),
    ),
)

_CACHE = EventType(
    name="Cache",
    oneof_field="cache",
    fields=parse_fields("name string, hit_ratio f32"),
    kinds=(_kind("", GAUGE, key="publisher name", lifecycle="cache", text="{name} cache, [{hit_ratio} hit]"),),
)

_SLOT_HEAT = EventType(
    name="SlotHeat",
    oneof_field="slot_heat",
    fields=parse_fields("node u32, level u8, slot u32, heat f32, k u8"),
    subject="node",
    shard=OWNER_SHARD,
    count_name="heat",
    label="Heat",
    kinds=(_kind("", GAUGE, key="node shard level slot", lifecycle="heat", text="L{level} slot {slot} heat [{heat}]"),),
)

_REQUESTS = EventType(
    name="Requests",
    oneof_field="requests",
    fields=parse_fields(
        "node u32, interval_ms u32, succeeded u32, not_leader u32, failed u32, total_ms f64,"
        " writes_succeeded u32?, writes_not_leader u32?, writes_failed u32?, writes_unanswered u32?,"
        " reads_succeeded u32?, reads_not_leader u32?, reads_failed u32?, reads_unanswered u32?"
    ),
    subject="node",
    label="Req",
    kinds=(
        _kind(
            "",
            GAUGE,
            key="node",
            lifecycle="requests",
            expires_after_ms=60_000,
            text="requests: {succeeded} succeeded, {not_leader} not leader, {failed} failed; writes:"
            " {writes_succeeded} succeeded, {writes_failed} failed, [{writes_unanswered} unanswered]",
            page_text="requests: {succeeded} succeeded, {not_leader} not leader, [{failed} failed]",
        ),
    ),
)

_WATCH = EventType(
    name="Watch",
    oneof_field="watch",
    fields=parse_fields("node u32"),
    subject="node",
    shard=OWNER_SHARD,
    kinds=(
        _kind("Leads", TRANSITION, key="node shard", lifecycle="role", text="seen as leader"),
        _kind("Follows", TRANSITION, key="node shard", lifecycle="role", text="seen open, not leader"),
        _kind(
            "Position",
            GAUGE,
            fields="term u64, commit_index u64",
            key="node shard",
            text="commit index {commit_index}, [term {term}]",
        ),
        _kind(
            "Peer",
            TRANSITION,
            fields="name string",
            key="node",
            expires_after_ms=LOG_AGE,
            text="listed as a member by {publisher:node}",
        ),
        _kind(
            "Trouble",
            PHASE,
            fields="address string, reason string, cause string?",
            key="address",
            lifecycle="trouble",
            expires_after_ms=60_000,
            text="{address} {reason}",
        ),
        _kind(
            "TroubleOver",
            PHASE,
            fields="address string",
            key="address",
            lifecycle="trouble",
            expires_after_ms=60_000,
            text="{address} can be watched",
        ),
        _kind(
            "Located",
            TRANSITION,
            fields="address string",
            key="node",
            expires_after_ms=LOG_AGE,
            text="watched at {address}",
        ),
    ),
)

TYPES = (_WAL, _COMPACTION, _LSM, _RAFT, _SWIM, _SHARD, _CACHE, _SLOT_HEAT, _REQUESTS, _WATCH)
"""All types, in the order of the counts in a summary and in stored data. Add a new type at the end."""

for _index, _type in enumerate(TYPES):
    _type.index = _index

KINDS = tuple(kind for event_type in TYPES for kind in event_type.kinds)
"""All kinds, in the order of ``TYPES``."""

TYPES_BY_NAME = {name: event_type for event_type in TYPES for name in (event_type.name.lower(), event_type.count_name)}
"""Types by the names that a filter accepts, in lower case."""
