"""A rule about Raft terms that decrease. Raft does not allow this; it happens when a node has lost its data.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

import msgspec

from vizd.diagnosis.findings.rule import Guidance, Rule, Subjects, Threshold, Wording
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.shards.leaders import may_be_reset
from vizd.eventlog.window import Position

__all__ = ["TermBack"]

_MAX_REPORTERS = 64
"""The most reporters that are kept for a shard, to limit the memory. A real shard has far fewer replicas."""
_EXPIRES_AFTER_MS = 600_000
"""The election that would close a finding may never come. So the finding also closes after this time, which is long
enough for an operator to see it."""
_PROBLEM = "{shard} went back to an older term"


class _Report(msgspec.Struct, array_like=True, frozen=True):
    """A term that a process has reported.

    :ivar term: the Raft term in the event.
    :ivar incarnation: identifies the process among those of its node.
    :ivar at_ms: when the report arrived.
    :ivar position: the position in the log after its window.
    """

    term: int
    incarnation: int | None
    at_ms: int
    position: Position


class _Shard(msgspec.Struct, array_like=True):
    """The terms of one shard.

    :ivar highest: for each node, the highest term that its last process has reported.
    :ivar elections: the reports of the election with the highest term, by reporter.
    """

    highest: dict[int, _Report] = {}
    elections: dict[int, _Report] = {}

    @property
    def newest_election(self) -> _Report | None:
        """The election in the highest term, as its first reporter has last reported it; ``None`` before the first."""
        return next(iter(self.elections.values()), None)


class TermBack(Rule):
    """A shard goes back to a lower term.

    The reports of one process arrive in order, so each is compared with the earlier ones. The reports of different
    nodes can arrive in any order, and a single node can lag behind. So between nodes, only elections are compared:
    an election shows the term of a majority.
    """

    name = "term-back"
    severity = "critical"
    symbol = "noleader"
    traits = Traits(precedence=2, may_lose_data=True)
    is_momentary = True
    wording = Wording(title=_PROBLEM, ended=_PROBLEM, over="{shard} elected a leader in a new term")
    advice = Guidance(
        action="Stop writes to {shard}, and copy the data of [its|their] replicas before you restart a node.",
        check="Check whether a replica of {shard} was started with empty or restored data before {since}.",
        event_types="raft",
    )
    opens_when = (
        "A process reports a lower term of a shard than before. Or a leader is elected, although another node reported"
        " an election in a higher term at least `late_s` earlier."
    )
    closes_when = (
        f"A leader is elected in a higher term than all before, or {duration_text(_EXPIRES_AFTER_MS)} have passed."
    )
    limitations = (
        "No finding opens if the lower term may only be reported late, because the node was disconnected or has lost"
        " events. No finding opens either if the cluster may have been reset, as for `two-leaders`."
    )
    kinds = ("Raft.LeaderElected", "Raft.StepDown", "Raft.VoteReq", "Raft.VoteGranted")
    inputs = ("Raft",)
    thresholds = (
        Threshold(
            "late_s",
            default=30,
            minimum=1,
            maximum=600,
            meaning="seconds by which the report of another node may be late",
        ),
    )

    def prepare_subjects(self) -> None:
        self._shards: Subjects[int | None, _Shard] = self.create_subjects("shards", tuple[int | None, _Shard])

    def process_event(self, event: Event) -> None:
        # An event of a replaced process is late, and must not be compared with the terms of the new process.
        if event.is_from_replaced_process:
            return
        # If the node has only received a request for a vote, the term is the candidate's, and may be outdated.
        if event.kind == "VoteReq" and event.data["from"] != event.node:
            return
        shard = self._shards.get(event.shard)
        if shard is None:
            shard = _Shard()
        self._shards.set_newest(event.shard, shard)
        # A restated event repeats an old term.
        if not event.restated:
            higher = self._find_higher_report(event, shard) or self._find_higher_election(event, shard)
            if higher is not None:
                self._report_lower_term(event, higher)
        self._store_report(event, shard)

    def _find_higher_report(self, event: Event, shard: _Shard) -> _Report | None:
        """Return the report of a higher term by the process that has sent the event; ``None`` if there is none."""
        own = shard.highest.get(event.node)
        if own is None or own.incarnation != self._incarnation(event.node) or event.data["term"] >= own.term:
            return None
        # A StepDown may name the term that has just ended, after the node has already reported the next.
        if event.kind == "StepDown" and not self._is_long_ago(own):
            return None
        return own

    def _find_higher_election(self, event: Event, shard: _Shard) -> _Report | None:
        """Return the report of an election in a higher term that surely came before the event; else ``None``."""
        elected = shard.newest_election
        if event.kind != "LeaderElected" or elected is None or event.data["term"] >= elected.term:
            return None
        if self._may_be_late(event, elected) or self._may_be_reset(event, shard):
            return None
        return elected

    def _may_be_late(self, event: Event, elected: _Report) -> bool:
        """Return whether an event may have happened before an election, and have been delayed."""
        if not self._is_long_ago(elected):
            return True
        # Any delay is possible, unless the publisher was connected in the millisecond before that election, and has
        # lost no events since.
        coverage_then = self.cluster.coverage.range_coverage(event.node, elected.at_ms - 1, elected.at_ms)
        was_unknown_then = coverage_then is None
        return was_unknown_then or not self.cluster.has_all_events((event.node,), elected.at_ms)

    def _report_lower_term(self, event: Event, higher: _Report) -> None:
        reporter = self.cluster.node_text(event.node)
        term = event.data["term"]
        self.cases.report_condition(
            {"shard": event.shard},
            f"Shard {event.shard} went back from term {higher.term} to {term}, as reported by {reporter}.",
            conclusive=self.cluster.has_all_events((event.node,), higher.at_ms),
            expires_after_ms=_EXPIRES_AFTER_MS,
            evidence=(higher.position,),
        )

    def _store_report(self, event: Event, shard: _Shard) -> None:
        """Remember the term of an event if it is the highest of its process, and process it if it is an election."""
        report = _Report(
            term=event.data["term"],
            incarnation=self._incarnation(event.node),
            at_ms=self.cluster.time.now_ms,
            position=self.cluster.time.position,
        )
        own = shard.highest.get(event.node)
        if own is None or own.incarnation != report.incarnation or report.term > own.term:
            _add_report(shard.highest, event.node, report)
        if event.kind == "LeaderElected":
            self._process_election(event, shard, report)

    def _process_election(self, event: Event, shard: _Shard, report: _Report) -> None:
        """Store the report of an election. A new highest term, or a reset of the cluster, ends the problem."""
        elected = shard.newest_election
        if elected is None or report.term > elected.term or self._may_be_reset(event, shard):
            shard.elections = {event.node: report}
            self.cases.end_condition({"shard": event.shard})
        elif report.term == elected.term:
            _add_report(shard.elections, event.node, report)

    def _may_be_reset(self, event: Event, shard: _Shard) -> bool:
        """Return whether the cluster may have been wiped between the newest election and an event."""
        reporters = {node: report.incarnation for node, report in shard.elections.items()}
        reported_ms = min((report.at_ms for report in shard.elections.values()), default=0)
        return may_be_reset(self.cluster.members, reporters, reported_ms, event.node)

    def _is_long_ago(self, report: _Report) -> bool:
        """Return whether a report is at least ``late_s`` old, so that earlier events should have arrived by now."""
        return self.cluster.time.now_ms - report.at_ms >= self.threshold_values["late_s"] * 1_000

    def _incarnation(self, node: int) -> int | None:
        return self.cluster.members.incarnation(node)


def _add_report(reports: dict[int, _Report], node: int, report: _Report) -> None:
    """Store the report of a node, unless the node is new and there are already ``_MAX_REPORTERS``."""
    if node in reports or len(reports) < _MAX_REPORTERS:
        reports[node] = report
