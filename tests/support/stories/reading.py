"""Reads from the text of a message which faults it names, as the person on call would."""

import re
from enum import StrEnum
from typing import NamedTuple

from tests.support.stories.outcome import Told

ABOUT_LOSS = re.compile(r"Writes may be lost")
_ABOUT_OUTAGE = re.compile(r"takes? no writes|stopped taking writes|fail or hang|may fail|keep stopping")
_CLAUSE_END = re.compile(r"[.;] ")
_NODES = re.compile(r"\bnodes?[ -](\d+\b(?:(?:, | and )\d+\b)*|\d+)", re.IGNORECASE)
"""Matches "nodes 1, 2 and 3", and a name such as "node-2b"."""
_SHARDS = re.compile(r"\bshards? (\d+(?:(?:, | and )\d+)*)", re.IGNORECASE)
_ALL_NODES = re.compile(r"no node sen[dt]s? data", re.IGNORECASE)


class Topic(StrEnum):
    ABSENCE = "absence"
    HANGING_DISK = "hanging disk"
    FULL_DISK = "full disk"
    LOST_WRITE = "lost write"
    FAILED_FLUSH = "failed flush"
    OUTAGE = "outage"


class Subject(NamedTuple):
    """:ivar node: ``None`` for an outage, since a message only counts its shards."""

    topic: Topic
    node: int | None = None

    def __str__(self) -> str:
        return f"the {self.topic}" if self.node is None else f"the {self.topic} of node {self.node}"


OUTAGE = Subject(Topic.OUTAGE)
LOSSES = (Topic.LOST_WRITE, Topic.FAILED_FLUSH)
_WORDS_BY_TOPIC = {
    Topic.ABSENCE: r"died|not answer|disconnected|sen[dt]s? no data|restart|\bstart|is gone|(its|the|their) number",
    Topic.HANGING_DISK: r"disks? of .* h[au]ng|fsyncs ha(ve|d) stopped",
    Topic.FULL_DISK: r"disks? of .* full",
    Topic.LOST_WRITE: r"never ended",
    Topic.FAILED_FLUSH: r"flush(es)? of .* did not finish",
}
"""A clause with these words is about this topic, for each node in it. A partition names no node as down."""


def names(told: Told, subject: Subject) -> bool:
    """Return whether a message says that this is, or was, the matter. Its advice and its JSON do not count."""
    title, *lines = told.statements
    if subject.topic not in LOSSES:
        # A message can list another incident that has ended. Only its loss remains.
        lines = [line for line in lines if not line.startswith("ENDED")]
    elif not ABOUT_LOSS.search(told.text):
        # A title such as "writes began and never ended" does not say that data is at stake.
        return False
    clauses = (clause for line in (title, *lines) for clause in _CLAUSE_END.split(line))
    return any(_clause_names(clause, subject) for clause in clauses)


def nodes_in(text: str) -> set[int]:
    return {int(number) for listed in _NODES.findall(text) for number in re.findall(r"\d+", listed)}


def shards_in(text: str) -> set[int]:
    return {int(number) for listed in _SHARDS.findall(text) for number in re.findall(r"\d+", listed)}


def _clause_names(clause: str, subject: Subject) -> bool:
    if subject == OUTAGE:
        return _ABOUT_OUTAGE.search(clause) is not None
    if subject.topic is Topic.ABSENCE and _ALL_NODES.search(clause):
        return True
    is_about_topic = re.search(_WORDS_BY_TOPIC[subject.topic], clause, re.IGNORECASE) is not None
    return is_about_topic and subject.node in nodes_in(clause)
