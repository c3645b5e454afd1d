"""The schemas that the OpenAPI and the AsyncAPI document share, including those that depend on the diagnosis."""

from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.findings.rules import RULES
from vizd.messages.fields import Format
from vizd.messages.websocket import FindingUpdate, Gap, Windows
from vizd.schema.events import event_schemas
from vizd.schema.messages import FORMATS, schema_of, summary_of
from vizd.schema.schema import Schema, string_enum

__all__ = ["ALL_FORMATS", "shared_schemas"]

ALL_FORMATS = FORMATS | {
    Format.RULE: string_enum([rule.name for rule in RULES]),
    Format.SEVERITY: string_enum(SEVERITIES),
}


def shared_schemas() -> dict[str, Schema]:
    """Return the schemas for the ``components`` of both interfaces, by name."""
    return event_schemas() | {
        "Batch": schema_of(Windows, summary_of(Windows)),
        # As in an HTTP answer: only the WebSocket message has the optional fields.
        "Gap": schema_of(Gap, "a missing part of the log; values that are not known are null", with_optional=False),
        "Finding": schema_of(FindingUpdate, "a problem in the cluster; closed if `open` is false", formats=ALL_FORMATS),
    }
