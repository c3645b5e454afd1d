"""Finds the types or kinds of events that a user means by an unknown name, such as ``election`` or ``Swin``.

A wrong hint is worse than none. So similar letters count only if they look like a typing error.
"""

import re
from collections.abc import Mapping
from difflib import get_close_matches

from vizd.events.catalogue import KINDS, TYPES_BY_NAME, EventType

__all__ = ["USUAL_WORDS", "meant_names"]

USUAL_WORDS = {
    "Raft": "consensus failover leadership lease term",
    "Raft.LeaderElected": "elect election leader leaderchange leaderelection leading newleader",
    "Raft.VoteReq,Raft.VoteGranted": "vote",
    "Raft.VoteReq": "requestvote voterequest",
    "Swim": "gossip liveness member membership",
    "Swim.Alive": "join up",
    "Swim.Suspect": "suspicion",
    "Swim.Confirm": "crash dead death die down",
    "Swim.Leave": "left",
    "Wal.Fsync": "sync",
    "Wal.SegmentRoll": "roll",
    "Wal.SegmentRoll,Wal.SegmentGc": "segment",
    "Wal.CorruptionTruncated": "corrupt corruption truncate truncation",
    "Compaction": "compact merge",
    "Compaction.BanditSelection": "selection",
    "Compaction.BanditReward": "reward",
    "Compaction.BanditSelection,Compaction.BanditReward": "bandit",
    "Compaction.GuardRebalance,Lsm.GuardAdjustment": "guard",
    "Lsm.FlushTriggered,Lsm.FlushStart,Lsm.FlushComplete": "flush memtable",
    "Lsm.L0Stall": "stall writestall",
    "Lsm.L0AdmissionStart,Lsm.L0AdmissionComplete": "admission l0admission",
    "Lsm.WritePressureUpdate": "backpressure pressure writepressure",
    "Lsm.DiskProbe,Lsm.DiskProbePending,Lsm.DiskProbeFailed": "disk",
    "Lsm.Operations": "ops",
    "Lsm.WritesOverdue": "overdue",
    "Shard": "migration move rebalance",
    "Shard.SnapshotStart,Shard.SnapshotDone": "installsnapshot snapshot",
    "SlotHeat": "heatmap hot slot",
    "Watch.Follows": "follower",
}
"""For a value of ``types``, the words that operators use for these events. They also count with an ending."""

_ENDINGS = ("", "s", "es", "ed", "ing", "er")
_OTHER_WORDS = ("batch", "head", "match", "patch")
"""These are no typing errors, although each differs from a name by one letter."""
_MIN_SIMILARITY = 0.85
"""By this measure of ``difflib``, ``waal`` is near ``wal``, and ``restart`` is not near ``start``."""
_MIN_SIMILARITY_IN_TYPE = 0.7
"""A type has few kinds, so less is enough among them: ``Watch.Leader`` means ``Watch.Leads``."""
_PUNCTUATION = re.compile(r"[\W_]+")


def _word_of(name: str) -> str:
    """Return a name without case and punctuation."""
    return _PUNCTUATION.sub("", name.lower())


_NAMES_BY_SPELLING = (
    {_word_of(kind.name): str(kind) for kind in KINDS if kind.name}
    | {_word_of(str(kind)): str(kind) for kind in KINDS}
    | {spelling: event_type.name for spelling, event_type in TYPES_BY_NAME.items()}
)
"""The right name for each of its spellings, such as a kind without its type."""
_NAMES_BY_WORD = _NAMES_BY_SPELLING | {word: names for names, words in USUAL_WORDS.items() for word in words.split()}


def meant_names(unknown_name: str) -> list[str]:
    """Return the types or kinds that a name probably means; an empty list if that is not clear."""
    first_part, *other_parts = _PUNCTUATION.split(unknown_name.lower())
    event_type = TYPES_BY_NAME.get(first_part)
    if event_type is not None:
        names: str | None = _names_after_type(event_type, "".join(other_parts))
    else:
        # Before a dot, there is a wrong type.
        _, _, kind_part = unknown_name.rpartition(".")
        names = _names_for(_word_of(kind_part) or first_part)
    return names.split(",") if names else []


def _names_after_type(event_type: EventType, word: str) -> str:
    """Return the value of ``types`` for a word that follows a right type. It is that type if nothing else fits."""
    if not word:
        return event_type.name
    kinds = {_word_of(kind.name): str(kind) for kind in event_type.kinds if kind.name}
    kinds_with_word = [name for spelling, name in kinds.items() if word in spelling]
    if kinds_with_word:
        return ",".join(kinds_with_word)
    # ``Lsm.Compaction`` has a right name after the wrong type. It does not mean the similar ``Lsm.Operations``.
    right_name = _look_up(word, _NAMES_BY_SPELLING)
    if right_name:
        return right_name
    matches = get_close_matches(word, kinds, n=1, cutoff=_MIN_SIMILARITY_IN_TYPE)
    if matches:
        return kinds[matches[0]]
    return _names_for(word) or event_type.name


def _names_for(word: str) -> str | None:
    """Return the value of ``types`` for a usual word, or for a name that may be misspelled."""
    names = _look_up(word, _NAMES_BY_WORD)
    if names or word in _OTHER_WORDS:
        return names
    matches = get_close_matches(word, _NAMES_BY_SPELLING, n=1, cutoff=_MIN_SIMILARITY)
    if matches:
        return _NAMES_BY_SPELLING[matches[0]]
    # In a short name, one typing error already leaves too little similarity.
    return next((name for spelling, name in _NAMES_BY_SPELLING.items() if _is_mistyped(word, spelling)), None)


def _look_up(word: str, names_by_word: Mapping[str, str]) -> str | None:
    """Return the entry of a word, which may have an ending, as ``flushes`` and ``leaving`` have."""
    stems = [word.removesuffix(ending) for ending in _ENDINGS]
    forms = [*stems, *(stem + "e" for stem in stems)]
    return next((names_by_word[form] for form in forms if form in names_by_word), None)


def _is_mistyped(word: str, spelling: str) -> bool:
    """Return whether the two differ only by one wrong letter, or by two swapped ones."""
    if len(word) != len(spelling):
        return False
    wrong_count = sum(typed != right for typed, right in zip(word, spelling, strict=True))
    return wrong_count == 1 or (wrong_count == 2 and sorted(word) == sorted(spelling))
