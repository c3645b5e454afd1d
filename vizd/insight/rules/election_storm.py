"""A rule about shards with too many elections."""

import msgspec

from vizd.eventlog.window import Position
from vizd.insight.rule import Guidance, Rule, Subjects, Threshold, Wording
from vizd.state.rounding import divide_up
from vizd.verdicts.event import Event
from vizd.verdicts.phrases import duration_text

__all__ = ["ElectionStorm"]

_MAX_REPORTERS = 64
"""The number of reporters of a term that are kept; a shard has fewer replicas."""


class _Terms(msgspec.Struct, array_like=True):
    """The terms of a shard.

    :ivar begun: the last terms: when each started, and the position after that window.
    :ivar newest: the highest term.
    :ivar reporters: the nodes that have reported the highest term, each with its incarnation.
    """

    begun: list[tuple[int, Position]] = []
    newest: int = -1
    reporters: dict[int, int | None] = {}


class ElectionStorm(Rule):
    """A shard elects leaders in many terms within a short time.

    Votes do not count: an isolated node asks for them in vain, and the leader stays.
    """

    name = "election-storm"
    severity = "warning"
    symbol = "suspect"
    precedence = 30
    wording = Wording(
        "{shard} [has|have] had repeated elections",
        "{shard} had repeated elections",
        rest="<[its|their] last {count} elections were within {time}|>",
        began="the repeated elections of {shard} began",
        lapsed="the last of the repeated elections of {shard} ended",
    )
    advice = Guidance(
        "Check the network, CPU and disks of the replicas of {shard}: heartbeats may arrive late.",
        "Look at which nodes started the elections around {since}.",
        event_types="raft",
    )
    opens_when = "A shard has elected a leader in more than `terms` terms within `within_s`."
    closes_when = "There is no election for `within_s`."
    limitations = (
        "Terms without a leader are not counted. The finding is inconclusive if the node that reported the elections"
        " was disconnected: it reports them all at once, even if they took longer."
    )
    kinds = ("Raft.LeaderElected",)
    inputs = ("Raft.LeaderElected",)
    thresholds = (
        Threshold("terms", default=5, minimum=1, maximum=1_000, meaning="number of terms above which a finding opens"),
        Threshold("within_s", default=30, minimum=1, maximum=3_600, meaning="seconds in which the terms are counted"),
    )

    def prepare_subjects(self) -> None:
        self._shards: Subjects[int | None, _Terms] = self.create_subjects("shards", tuple[int | None, _Terms])

    def process_event(self, event: Event) -> None:
        if event.is_from_replaced_process:
            return
        members = self.cluster.members
        term = event.data["term"]
        terms = self._shards.get(event.shard)
        # Terms start again in a cluster that was wiped.
        if terms is None or (term < terms.newest and members.have_ended(terms.reporters)):
            terms = _Terms()
        self._shards.set_newest(event.shard, terms)
        if term > terms.newest:
            terms.newest = term
            terms.reporters.clear()
            # A restated election can have happened at any earlier time.
            if not event.restated:
                self._count_election(event, terms)
        if term == terms.newest and len(terms.reporters) < _MAX_REPORTERS:
            terms.reporters[event.node] = members.incarnation(event.node)

    def _count_election(self, event: Event, terms: _Terms) -> None:
        storm_count = self.threshold_values["terms"] + 1
        within_ms = self.threshold_values["within_s"] * 1_000
        now_ms = self.cluster.time.now_ms
        terms.begun.append((now_ms, self.cluster.time.position))
        del terms.begun[:-storm_count]

        subject = {"shard": event.shard}
        count = len(terms.begun)
        first_ms, _ = terms.begun[0]
        took_s = divide_up(now_ms - first_ms, 1_000)
        if count == storm_count and now_ms - first_ms <= within_ms:
            detail = f"Shard {event.shard} had {count} elections in {took_s} s, up to term {terms.newest}."
        elif subject in self.cases:
            # Slower elections start no storm, but they continue one.
            detail = f"Shard {event.shard} keeps electing leaders: it is in term {terms.newest}."
        else:
            return
        self.cases.report_condition(
            subject,
            detail,
            values={"count": str(count), "time": duration_text(took_s * 1_000)},
            conclusive=self.cluster.has_all_events((event.node,), now_ms - within_ms),
            since_ms=first_ms,
            lapses_after_ms=within_ms,
            evidence=[position for _, position in terms.begun],
        )
