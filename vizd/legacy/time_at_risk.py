"""Converts the collected times at risk of a keyframe into recurrences.

Up to release 1.1.0, only the rule ``shard-at-risk`` added up short times, and did so in its own memory.
"""

from dataclasses import replace

import msgspec

from vizd.diagnosis.findings.keyframe import RuleContent, RuleMemory, StoredInsight
from vizd.diagnosis.findings.recurrence import Recurrence

__all__ = ["with_recurrences"]

_decode_time = msgspec.msgpack.Decoder(tuple[int, tuple[int, int, bool]]).decode
"""A shard with its collected time, when that was computed, and whether the shard has been at risk since."""


def with_recurrences(stored: StoredInsight) -> StoredInsight:
    """Return the content of a keyframe in the present form. One of this version stays the same.

    :raises ValueError: the memory of the rule is invalid.
    """
    return replace(stored, rule_contents=[_converted(content) for content in stored.rule_contents])


def _converted(content: RuleContent) -> RuleContent:
    if not isinstance(content, RuleMemory) or (content.rule, content.name) != ("shard-at-risk", "times"):
        return content
    entries = []
    for shard, (collected_ms, changed_ms, is_at_risk) in map(_decode_time, content.subjects):
        # A shard that is at risk has a case, whose start already includes the collected time.
        if not is_at_risk:
            recurrence = Recurrence(began_ms=changed_ms - collected_ms, ended_ms=changed_ms)
            entries.append(msgspec.Raw(msgspec.msgpack.encode((f"shard-{shard}", recurrence))))
    return RuleMemory(content.rule, "recurrences", entries)
