"""Moves the contests for the numbers of nodes into the evidence of a keyframe.

Release 2.0.0 kept them in the memory of the rule ``node-displaced``.
"""

from dataclasses import replace

import msgspec

from vizd.diagnosis.findings.keyframe import RuleMemory, StoredInsight
from vizd.diagnosis.verdicts.nodes.contests import Contest

__all__ = ["with_contests"]

_decode_contest = msgspec.msgpack.Decoder(tuple[int, Contest]).decode


def with_contests(stored: StoredInsight) -> StoredInsight:
    """Return the content of a keyframe in the present form. One of this version stays the same.

    :raises ValueError: the memory of the rule is invalid.
    """
    contests = list(stored.evidence.contests)
    for content in stored.rule_contents:
        if isinstance(content, RuleMemory) and (content.rule, content.name) == ("node-displaced", "contests"):
            contests += map(_decode_contest, content.subjects)
    return replace(stored, evidence=msgspec.structs.replace(stored.evidence, contests=contests))
