"""The result of a story: the truth that only the simulator knows, and what the receivers have got."""

import math
import re
from dataclasses import dataclass, field
from typing import NamedTuple

from tests.support.stories.story import Kind, Span

_NO_STATEMENT = re.compile(r"It began at|Incident:")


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
    def statements(self) -> list[str]:
        """The title, and the lines that say what has happened: no times, advice or ids."""
        lines = [self.title]
        for paragraph in self.body.split("\n\n"):
            # The advice can have several lines, and ends its paragraph.
            before_advice, _, _ = paragraph.partition("What to do")
            lines += [line for line in before_advice.splitlines() if line and not _NO_STATEMENT.match(line)]
        return lines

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


class Arrival(NamedTuple):
    """A message about one incident that a receiver has got.

    :ivar incident_id: ``None`` if it is about a failing receiver.
    """

    at_s: float
    receiver: str
    incident_id: str | None


class Stop(NamedTuple):
    """A time in which a shard has really taken no writes.

    :ivar is_planned: at some instant of it, the nodes of all its replicas had left in order.
    """

    shard: int
    span: Span
    is_planned: bool
    replicas: frozenset[int]


@dataclass
class Loss:
    """The engine that skips its next write, or starts a flush that fails.

    :ivar moved_s: when its replica has moved to another node.
    """

    kind: Kind
    at_s: float
    node: int
    shard: int
    moved_s: float = math.inf


class Confirmation(NamedTuple):
    """Another member has reported through Swim that this node is dead."""

    at_s: float
    node: int


@dataclass
class Acknowledged:
    """An acknowledgement, for as long as the daemon has shown it.

    :ivar joined_s: by the id of its incident, 0; and by the id of each one that this has joined, the time of that.
    :ivar has_expired: it has ended while its incident was open, and was not replaced.
    """

    note: str
    at_s: float
    joined_s: dict[str, float]
    ended_s: float = math.inf
    has_expired: bool = False


@dataclass
class Outcome:
    """
    :ivar reports: the messages about failing receivers that the chat has got.
    :ivar refusals_s: when the requests to each receiver have failed, by its key.
    :ivar sent_items: the arrivals that the daemon's history has.
    :ivar end_s: the story was played until then.
    """

    stops: list[Stop] = field(default_factory=list)
    losses: list[Loss] = field(default_factory=list)
    confirmations: list[Confirmation] = field(default_factory=list)
    rings: list[Ring] = field(default_factory=list)
    chat: list[Told] = field(default_factory=list)
    acknowledgements: list[Acknowledged] = field(default_factory=list)
    reports: list[Told] = field(default_factory=list)
    refusals_s: dict[str, list[float]] = field(default_factory=dict)
    arrivals: list[Arrival] = field(default_factory=list)
    sent_items: list[Arrival] = field(default_factory=list)
    end_s: float = 0
