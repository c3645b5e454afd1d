"""The schemas that the OpenAPI and the AsyncAPI document share, including those that depend on the diagnosis."""

from vizd.diagnosis.archive.catalog import PARTS
from vizd.diagnosis.engines.heat import FSYNCS, OPERATIONS
from vizd.diagnosis.engines.lanes import KINDS, MARKS
from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.findings.rules import RULES
from vizd.diagnosis.verdicts import status
from vizd.diagnosis.verdicts.storage.span import COMPACTION, ENDS, FLUSH, STALL
from vizd.messages.fields import Format
from vizd.messages.websocket import FindingUpdate, Gap, Windows
from vizd.schema.events import event_schemas
from vizd.schema.messages import FORMATS, schema_of, summary_of
from vizd.schema.schema import Schema, string_enum

__all__ = ["ALL_FORMATS", "shared_schemas"]

ALL_FORMATS = FORMATS | {
    Format.RULE: string_enum([rule.name for rule in RULES]),
    Format.SEVERITY: string_enum(SEVERITIES),
    Format.NODE_STATE: string_enum(status.NODE_STATES),
    Format.VERDICT: string_enum(status.VERDICTS),
    Format.STREAM: string_enum(status.STREAMS),
    Format.SHARD_STATE: string_enum(status.SHARD_STATES),
    Format.SHARD_REASON: string_enum(status.SHARD_REASONS),
    Format.WRITES: string_enum(status.WRITES),
    Format.WRITES_REASON: string_enum(list(status.WRITES_REASONS)),
    Format.LANE_KIND: string_enum(KINDS),
    Format.SPAN_KIND: string_enum((FLUSH, COMPACTION, STALL)),
    Format.MARK_KIND: string_enum(MARKS),
    Format.SPAN_END: string_enum(ENDS),
    Format.HEAT_METRIC: string_enum((OPERATIONS, FSYNCS)),
    Format.PART: string_enum(PARTS),
}


def shared_schemas() -> dict[str, Schema]:
    """Return the schemas for the ``components`` of both interfaces, by name."""
    return event_schemas() | {
        "Batch": schema_of(Windows, summary_of(Windows)),
        # As in an HTTP answer: only the WebSocket message has the optional fields.
        "Gap": schema_of(Gap, "a missing part of the log; values that are not known are null", with_optional=False),
        "Finding": schema_of(FindingUpdate, "a problem in the cluster; closed if `open` is false", formats=ALL_FORMATS),
    }
