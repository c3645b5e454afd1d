"""Converts the running compactions of a keyframe into open spans.

Up to release 1.0.0, the rule ``stall-without-compaction`` paired their starts and ends in its own memory.
"""

from dataclasses import replace

import msgspec

from vizd.diagnosis.findings.keyframe import RuleMemory, StoredInsight
from vizd.diagnosis.verdicts.storage.span import COMPACTION, Engine, Span
from vizd.diagnosis.verdicts.storage.spans import OpenSpan

__all__ = ["with_open_spans"]

_RULE = "stall-without-compaction"
_decode_running = msgspec.msgpack.Decoder(tuple[Engine, dict[int, int]]).decode
"""An engine, and when the compaction of each level was last reported."""
_decode_failing = msgspec.msgpack.Decoder(tuple[Engine, set[int]]).decode
"""An engine, and the levels whose previous compaction has not finished."""


def with_open_spans(stored: StoredInsight) -> StoredInsight:
    """Return the content of a keyframe in the present form. One of this version stays the same.

    :raises ValueError: the memory of the rule is invalid.
    """
    entries: dict[str, list[msgspec.Raw]] = {"running": [], "failing": []}
    rule_contents = []
    for content in stored.rule_contents:
        if isinstance(content, RuleMemory) and content.rule == _RULE and content.name in entries:
            entries[content.name] += content.subjects
        else:
            rule_contents.append(content)

    failing = dict(map(_decode_failing, entries["failing"]))
    open_spans = list(stored.evidence.open_spans)
    for (node, shard), levels in map(_decode_running, entries["running"]):
        for level, at_ms in levels.items():
            span = Span(COMPACTION, node, shard, level, at_ms, known_ms=at_ms, details={"start_unknown": True})
            is_failing = level in failing.get((node, shard), ())
            open_spans.append(OpenSpan(span, start_ts=at_ms, reported_ms=at_ms, follows_unfinished=is_failing))
    evidence = msgspec.structs.replace(stored.evidence, open_spans=open_spans)
    return replace(stored, evidence=evidence, rule_contents=rule_contents)
