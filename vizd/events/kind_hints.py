"""Finds the types or kinds of events that a user means by an unknown name, such as ``election`` or ``Swin``.

A wrong hint is worse than none. So similar letters count only if they look like a typing error.
"""

import re
from difflib import get_close_matches

from vizd.events.catalogue import KINDS, TYPES_BY_NAME, EventType

__all__ = ["USUAL_WORDS", "meant_names"]

USUAL_WORDS = {
    "Raft": "consensus failover leadership lease term",
    "Raft.LeaderElected": "elect elected election leader leaderchange leaderelection leading newleader",
    "Raft.VoteReq,Raft.VoteGranted": "vote voting",
    "Swim": "gossip liveness member membership",
    "Swim.Alive": "join joined up",
    "Swim.Suspect": "suspected suspicion",
    "Swim.Confirm": "confirmed crash crashed dead death die died down",
    "Swim.Leave": "left",
    "Wal.Fsync": "sync",
    "Wal.SegmentRoll": "roll",
    "Wal.SegmentRoll,Wal.SegmentGc": "segment",
    "Wal.CorruptionTruncated": "corrupt corruption truncated truncation",
    "Compaction": "compact compacting merge",
    "Compaction.BanditSelection": "selection",
    "Compaction.BanditReward": "reward",
    "Compaction.BanditSelection,Compaction.BanditReward": "bandit",
    "Compaction.GuardRebalance,Lsm.GuardAdjustment": "guard",
    "Lsm.FlushTriggered,Lsm.FlushStart,Lsm.FlushComplete": "flush flushing memtable",
    "Lsm.L0Stall": "stall stalled stalling writestall",
    "Lsm.L0AdmissionStart,Lsm.L0AdmissionComplete": "admission l0admission",
    "Lsm.WritePressureUpdate": "backpressure pressure writepressure",
    "Lsm.DiskProbe,Lsm.DiskProbePending,Lsm.DiskProbeFailed": "disk probe",
    "Lsm.Operations": "ops read write",
    "Lsm.WritesOverdue": "overdue",
    "Shard": "migration move rebalance rebalancing",
    "Shard.SnapshotStart,Shard.SnapshotDone": "snapshot",
    "SlotHeat": "heatmap hot slot",
    "Watch.Follows": "follower",
    "Watch.Position": "commit",
}
"""For a value of ``types``, the words that operators use for these events. Their plurals count too."""

_MIN_SIMILARITY = 0.85
"""By this measure of ``difflib``, ``waal`` is near ``wal``, and ``restart`` is not near ``start``."""
_MIN_SIMILARITY_IN_TYPE = 0.7
"""A type has few kinds, so less is enough among them: ``Watch.Leader`` means ``Watch.Leads``."""


def _word_of(name: str) -> str:
    """Return a name without case and punctuation."""
    return re.sub(r"[\W_]", "", name.lower())


_NAMES_BY_SPELLING = (
    {_word_of(kind.name): str(kind) for kind in KINDS if kind.name}
    | {_word_of(str(kind)): str(kind) for kind in KINDS}
    | {spelling: event_type.name for spelling, event_type in TYPES_BY_NAME.items()}
)
"""The right name for each of its spellings, such as a kind without its type."""
_NAMES_BY_WORD = _NAMES_BY_SPELLING | {word: names for names, words in USUAL_WORDS.items() for word in words.split()}


def meant_names(unknown_name: str) -> list[str]:
    """Return the types or kinds that a name probably means; an empty list if that is not clear."""
    first_part, dot, rest = unknown_name.partition(".")
    word = _word_of(rest if dot else first_part)
    event_type = TYPES_BY_NAME.get(first_part.lower())
    if event_type is None:
        names = _names_for(word)
    else:
        names = _similar_kind(word, event_type) or _names_for(word) or event_type.name
    return names.split(",") if names else []


def _similar_kind(word: str, event_type: EventType) -> str | None:
    kinds = {_word_of(kind.name): str(kind) for kind in event_type.kinds if kind.name}
    matches = get_close_matches(word, kinds, n=1, cutoff=_MIN_SIMILARITY_IN_TYPE)
    return kinds[matches[0]] if matches else None


def _names_for(word: str) -> str | None:
    """Return the value of ``types`` for a known word, its plural, or a misspelling of it."""
    for form in (word, word.removesuffix("s"), word.removesuffix("es")):
        if form in _NAMES_BY_WORD:
            return _NAMES_BY_WORD[form]
    # With another first letter, it is rather another word than a usual one: ``deletion`` is no ``election``.
    candidates = [known for known in _NAMES_BY_WORD if known in _NAMES_BY_SPELLING or known[0] == word[:1]]
    matches = get_close_matches(word, candidates, n=1, cutoff=_MIN_SIMILARITY)
    if matches:
        return _NAMES_BY_WORD[matches[0]]
    # In a short name, one typing error already leaves too little similarity.
    return next((name for spelling, name in _NAMES_BY_SPELLING.items() if _is_mistyped(word, spelling)), None)


def _is_mistyped(word: str, spelling: str) -> bool:
    """Return whether the two differ only by one wrong letter, or by two swapped ones."""
    if len(word) != len(spelling):
        return False
    wrong_count = sum(typed != right for typed, right in zip(word, spelling, strict=True))
    return wrong_count == 1 or (wrong_count == 2 and sorted(word) == sorted(spelling))
