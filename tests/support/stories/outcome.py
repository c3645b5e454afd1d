"""The result of a story: the truth about its shards, and what the receivers have got."""

import math
from dataclasses import dataclass, field
from typing import NamedTuple

from tests.support.stories.story import Span


class Told(NamedTuple):
    """A message as a person or a program reads it.

    :ivar incidents: the JSON of each incident in it, the one that its text describes first.
    """

    at_s: float
    title: str
    body: str
    incidents: tuple[dict, ...]

    @property
    def text(self) -> str:
        return f"{self.title} {' '.join(self.body.split())}"

    @property
    def nodes(self) -> set[int]:
        return {node for incident in self.incidents for node in incident["nodes"]}


@dataclass
class Ring:
    """An alert of the pager."""

    told: Told
    closed_s: float = math.inf

    @property
    def at_s(self) -> float:
        return self.told.at_s

    def is_open(self, at_s: float) -> bool:
        return self.at_s <= at_s < self.closed_s


class Stop(NamedTuple):
    """A time in which a shard has really taken no writes.

    :ivar is_planned: at some instant of it, the nodes of all its replicas had left in order.
    """

    shard: int
    span: Span
    is_planned: bool


@dataclass
class Acknowledged:
    """An acknowledgement, for as long as the daemon has shown it.

    :ivar incident_ids: that of its incident, and of those that this has joined.
    :ivar has_lapsed: it has ended while its incident was open, and was not replaced.
    """

    note: str
    at_s: float
    incident_ids: set[str]
    ended_s: float = math.inf
    has_lapsed: bool = False


@dataclass
class Outcome:
    """:ivar end_s: the story was played until then."""

    stops: list[Stop] = field(default_factory=list)
    rings: list[Ring] = field(default_factory=list)
    chat: list[Told] = field(default_factory=list)
    acknowledgements: list[Acknowledged] = field(default_factory=list)
    end_s: float = 0
