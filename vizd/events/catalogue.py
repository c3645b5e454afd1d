"""The catalogue: all kinds of events that a node can report.

The protobuf decoder, the JSON encoder, validation, the filters, the texts in ``vizctl`` and on the page, and the table
in ``docs/reference/events.md`` all read ``TYPES``. A new kind needs one entry here and one message in ``vizd.proto``;
then ``python tools/generate.py`` updates the generated files. ``definitions`` describes the parts of an entry, and
``to_json`` how fields are read, checked and written.

The first eight types are those of NoriKV's crate ``nori-observe``. ``vizd.watch`` publishes the other two.
"""

from vizd.events.definitions import LOG_AGE, OWNER_SHARD, EventClass, EventType, Field, Kind, parse_fields

__all__ = [
    "EventClass",
    "EventType",
    "Field",
    "Kind",
    "KINDS",
    "OWNER_SHARD",
    "REASON_TEXTS",
    "TYPES",
    "TYPES_BY_NAME",
]

TRANSITION, PHASE, GAUGE, LOG = EventClass

REASON_TEXTS = {"MemtableSize": "memtable full", "WalAge": "WAL old", "Manual": "manual"}
"""How the values of type ``reason`` are described to people."""


def _kind(
    name: str,
    fields: str,
    event_class: EventClass,
    key: str = "",
    lifecycle: str = "",
    *,
    text: str,
    page_text: str = "",
    subject: str = "",
    matches_publisher: bool = False,
    expires_after_ms: int | None = None,
) -> Kind:
    """Return a kind; ``fields`` and ``key`` are texts such as ``"seg u64, ms u32"`` and ``"node shard"``."""
    return Kind(
        name,
        parse_fields(fields),
        event_class,
        text,
        tuple(key.split()),
        lifecycle or name,
        subject,
        matches_publisher,
        expires_after_ms,
        page_text,
    )


TYPES = (
    EventType("Wal", "wal", parse_fields("node u32, seg u64"), subject="node", shard=OWNER_SHARD, kinds=(
        _kind("SegmentRoll", "bytes u64", LOG, text="segment rolled, [{bytes:bytes}]"),
        _kind("Fsync", "ms u32", GAUGE, "node shard", text="fsync [{ms:ms}]"),
        _kind("CorruptionTruncated", "", TRANSITION, "node shard", expires_after_ms=LOG_AGE,
              text="corrupt tail truncated", page_text="tail cut after a crash"),
        _kind("SegmentGc", "", LOG, text="segment removed"),
    )),
    EventType("Compaction", "compaction", parse_fields("node u32, level u8"), subject="node", shard=OWNER_SHARD,
              label="Comp", kinds=(
        _kind("Scheduled", "", PHASE, "node shard level", "compaction", text="{level:levels} queued"),
        _kind("Start", "", PHASE, "node shard level", "compaction", text="{level:levels} started"),
        _kind("Progress", "pct u8", PHASE, "node shard level", "compaction", text="{level:levels} {pct:percent}"),
        _kind("Finish", "in_bytes u64, out_bytes u64", PHASE, "node shard level", "compaction",
              text="{level:levels} done, [{in_bytes,out_bytes:bytes_change}]"),
        _kind("BanditSelection",
              "slot_id u32, explored bool, ucb_score f64, avg_reward f64, selection_count u64",
              GAUGE, "node shard level slot_id", text="L{level} selects slot {slot_id}"),
        _kind("BanditReward", "slot_id u32, reward f64, bytes_written u64, heat_score f32",
              GAUGE, "node shard level slot_id", text="L{level} slot {slot_id} reward [{reward}]"),
        _kind("GuardRebalance",
              "old_guard_count u64, new_guard_count u64, total_files u64, imbalance_ratio f64",
              LOG, text="L{level} guards, [{old_guard_count,new_guard_count:change}]"),
    )),
    EventType("Lsm", "lsm", parse_fields("node u32"), subject="node", shard=OWNER_SHARD, kinds=(
        _kind("FlushTriggered", "reason reason, memtable_bytes u64", LOG, text="flush requested: [{reason}]"),
        _kind("FlushStart", "seqno_min u64, seqno_max u64", PHASE, "node shard", "flush", text="flush started"),
        _kind("FlushComplete", "file_number u64, bytes u64, entries u64", PHASE, "node shard", "flush",
              text="flush done, [{bytes:bytes}]"),
        # A stall is reported repeatedly while it lasts; its end is not reported.
        _kind("L0Stall", "file_count u64, threshold u64", PHASE, "node shard", expires_after_ms=5_000,
              text="L0 stall, {file_count} files"),
        _kind("L0AdmissionStart", "file_number u64", LOG, text="L0 admission started"),
        _kind("L0AdmissionComplete", "file_number u64, target_slot u32", LOG, text="L0 file in slot {target_slot}"),
        _kind("GuardAdjustment", "level u8, new_guard_count u64", PHASE, "node shard level",
              text="L{level} has {new_guard_count} guards"),
        _kind("WritePressureUpdate", "ratio f32, high bool, threshold f32", GAUGE, "node shard",
              expires_after_ms=60_000, text="pressure {ratio}"),
    )),
    EventType("Raft", "raft", parse_fields("shard u32, term u64"), shard="shard", kinds=(
        _kind("VoteReq", "from u32 = from_node", LOG, subject="from",
              text="{from:node} asks for votes, [term {term}]"),
        _kind("VoteGranted", "from u32 = from_node", LOG, subject="from",
              text="{from:node} grants {publisher:node}, [term {term}]"),
        _kind("LeaderElected", "node u32", TRANSITION, "shard", "leadership", subject="node", matches_publisher=True,
              text="{node,publisher:node} elected, [term {term}]"),
        _kind("StepDown", "", TRANSITION, "shard", "leadership", text="{publisher:node} steps down, [term {term}]"),
    )),
    EventType("Swim", "swim", parse_fields("node u32"), subject="node", has_enum_kind=True, kinds=(
        _kind("Alive", "", TRANSITION, "node", "membership", text="alive"),
        _kind("Suspect", "", TRANSITION, "node", "membership", text="suspect"),
        _kind("Confirm", "", TRANSITION, "node", "membership", expires_after_ms=LOG_AGE, text="confirmed dead"),
        _kind("Leave", "", TRANSITION, "node", "membership", expires_after_ms=LOG_AGE, text="left"),
    )),
    EventType("Shard", "shard", parse_fields("shard u32"), shard="shard", has_enum_kind=True, kinds=(
        _kind("Plan", "", TRANSITION, "shard", "move", text="move planned"),
        _kind("SnapshotStart", "", TRANSITION, "shard", "move", text="snapshot started"),
        _kind("SnapshotDone", "", TRANSITION, "shard", "move", text="snapshot done"),
        _kind("Cutover", "", TRANSITION, "shard", "move", text="cut over"),
    )),
    EventType("Cache", "cache", parse_fields("name string, hit_ratio f32"), kinds=(
        _kind("", "", GAUGE, "publisher name", "cache", text="{name} cache, [{hit_ratio} hit]"),
    )),
    EventType("SlotHeat", "slot_heat", parse_fields("node u32, level u8, slot u32, heat f32, k u8"),
              subject="node", shard=OWNER_SHARD, count_name="heat", label="Heat", kinds=(
        _kind("", "", GAUGE, "node shard level slot", "heat", text="L{level} slot {slot} heat [{heat}]"),
    )),
    EventType("Requests", "requests",
              parse_fields("node u32, interval_ms u32, succeeded u32, not_leader u32, failed u32, total_ms f64,"
                           " writes_succeeded u32?, writes_not_leader u32?, writes_failed u32?, writes_unanswered u32?,"
                           " reads_succeeded u32?, reads_not_leader u32?, reads_failed u32?, reads_unanswered u32?"),
              subject="node", label="Req", kinds=(
        _kind("", "", GAUGE, "node", "requests", expires_after_ms=60_000,
              text="requests: {succeeded} succeeded, {not_leader} not leader, {failed} failed; writes:"
                   " {writes_succeeded} succeeded, {writes_failed} failed, [{writes_unanswered} unanswered]",
              page_text="requests: {succeeded} succeeded, {not_leader} not leader, [{failed} failed]"),
    )),
    EventType("Watch", "watch", parse_fields("node u32"), subject="node", shard=OWNER_SHARD, kinds=(
        _kind("Leads", "", TRANSITION, "node shard", "role", text="seen as leader"),
        _kind("Follows", "", TRANSITION, "node shard", "role", text="seen open, not leader"),
        _kind("Position", "term u64, commit_index u64", GAUGE, "node shard",
              text="commit index {commit_index}, [term {term}]"),
        _kind("Peer", "name string", TRANSITION, "node", expires_after_ms=LOG_AGE,
              text="listed as a member by {publisher:node}"),
        _kind("Trouble", "address string, reason string, cause string?", PHASE, "address", "trouble",
              expires_after_ms=60_000, text="{address} {reason}"),
        _kind("TroubleOver", "address string", PHASE, "address", "trouble", expires_after_ms=60_000,
              text="{address} can be watched"),
        _kind("Located", "address string", TRANSITION, "node", expires_after_ms=LOG_AGE, text="watched at {address}"),
    )),
)  # fmt: skip
"""All types, in the order of the counts in a summary and in stored data. Add a new type at the end."""

for _index, _type in enumerate(TYPES):
    _type.index = _index

KINDS = tuple(kind for event_type in TYPES for kind in event_type.kinds)
"""All kinds, in the order of ``TYPES``."""

TYPES_BY_NAME = {name: each for each in TYPES for name in (each.name.lower(), each.count_name)}
"""Types by the names that a filter accepts, in lower case."""
