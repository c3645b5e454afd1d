"""A rule about shards that elect one leader after another. A shard takes no writes during each election.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from typing import NamedTuple

import msgspec

from vizd.diagnosis.findings.rule import Guidance, Rule, Subjects, Threshold, Wording
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.shards.leaders import may_have_ended
from vizd.eventlog.window import Position
from vizd.util.rounding import divide_up

__all__ = ["ElectionStorm"]

_MAX_REPORTERS = 64
"""The most reporters that are kept for a term, to limit the memory. A real shard has far fewer replicas."""


class _Election(NamedTuple):
    """When the first report of an election arrived, and the position in the log after its window."""

    at_ms: int
    position: Position


class _History(msgspec.Struct, array_like=True):
    """What the rule remembers about a shard.

    :ivar elections: the first election of each of its last terms, the oldest first; only as many as make a storm.
    :ivar highest_term: the highest term that was reported; -1 if none was.
    :ivar reporters: the incarnations of the processes that have reported the highest term, by node.
    """

    elections: list[_Election] = []
    highest_term: int = -1
    reporters: dict[int, int | None] = {}


class ElectionStorm(Rule):
    """A shard elects leaders in many terms within a short time.

    Votes do not count: an isolated node asks for them in vain, and the leader stays.
    """

    name = "election-storm"
    severity = "warning"
    symbol = "suspect"
    traits = Traits(precedence=30)
    is_momentary = True
    wording = Wording(
        title="{shard} [has|have] had repeated elections",
        ended="{shard} had repeated elections",
        rest="<[its|their] last {count} elections were within {time}|>",
        began="the repeated elections of {shard} began",
        expired="the last of the repeated elections of {shard} ended",
    )
    advice = Guidance(
        action="Check the network, CPU and disks of the replicas of {shard}: heartbeats may arrive late.",
        check="Look at which nodes started the elections around {since}.",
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
        self._histories: Subjects[int | None, _History] = self.create_subjects("shards", tuple[int | None, _History])

    def process_event(self, event: Event) -> None:
        # An event of a replaced process is late, and the cluster may have been wiped since.
        if event.is_from_replaced_process:
            return
        members = self.cluster.members
        term = event.data["term"]
        history = self._histories.get(event.shard)
        # A lower term is usually just a late report. But if the reporters of the highest term may have ended, the
        # cluster may have been wiped, and its terms may have started again.
        if history is None or (term < history.highest_term and may_have_ended(members, history.reporters)):
            history = _History()
        self._histories.set_newest(event.shard, history)
        if term > history.highest_term:
            history.highest_term = term
            history.reporters.clear()
            # A restated election can have happened at any earlier time.
            if not event.restated:
                self._add_election(history)
                self._check_storm(event, history)
        if term == history.highest_term and len(history.reporters) < _MAX_REPORTERS:
            history.reporters[event.node] = members.incarnation(event.node)

    @property
    def _storm_count(self) -> int:
        """The fewest elections that are a storm."""
        return self.threshold_values["terms"] + 1

    def _add_election(self, history: _History) -> None:
        time = self.cluster.time
        history.elections.append(_Election(time.now_ms, time.position))
        history.elections = history.elections[-self._storm_count :]

    def _check_storm(self, event: Event, history: _History) -> None:
        """Report the condition if the newest election of a shard starts a storm, or continues one."""
        within_ms = self.threshold_values["within_s"] * 1_000
        now_ms = self.cluster.time.now_ms
        subject = {"shard": event.shard}
        elections = history.elections
        count = len(elections)
        first_ms = elections[0].at_ms
        took_s = divide_up(now_ms - first_ms, 1_000)
        has_enough = count == self._storm_count
        if has_enough and now_ms - first_ms <= within_ms:
            detail = f"Shard {event.shard} had {count} elections in {took_s} s, up to term {history.highest_term}."
        elif subject in self.cases:
            # Slower elections start no storm, but they continue one.
            detail = f"Shard {event.shard} keeps electing leaders: it is in term {history.highest_term}."
        else:
            return
        # A storm can continue after a wipe, with too few known elections to state their rate.
        values = {}
        if has_enough:
            values = {"count": str(count), "time": duration_text(took_s * 1_000)}
        self.cases.report_condition(
            subject,
            detail,
            values=values,
            conclusive=self.cluster.has_all_events((event.node,), now_ms - within_ms),
            since_ms=first_ms,
            expires_after_ms=within_ms,
            evidence=[election.position for election in elections],
        )
