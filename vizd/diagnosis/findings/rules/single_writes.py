"""Rules about single writes that do not succeed, however small their share is. ``requests`` has those about shares.

``Rule`` describes the attributes of a rule, and ``Wording`` the placeholders in its sentences.
"""

from collections.abc import Container, Mapping
from typing import ClassVar, NamedTuple

from vizd.diagnosis.findings.rule import Guidance, NodeRule, Rule, Subjects, Wording, after_s
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.storage.client_writes import has_operations
from vizd.diagnosis.verdicts.storage.span import Engine, subject_of
from vizd.diagnosis.verdicts.storage.write_failures import ERROR_MEMORY_MS

__all__ = ["WritesOverdue", "WriteErrors", "WritesUnanswered"]

_OVERDUE = "Lsm.WritesOverdue"
_CLEAR_MS = 6_000
"""A write is reported as overdue up to this long after its start. So a success is a recovery only after this time."""
_TIMES = 3
_APART_MS = 8_000
"""Failures that follow each other more closely count once, because one election or one slow moment can cause them."""


class _Overdue(NamedTuple):
    """When an engine last reported overdue writes, and whether a write has ended since."""

    at_ms: int
    has_succeeded: bool


class WritesOverdue(Rule):
    """Writes to an engine do not end. Its own counters show this, also for writes that came by HTTP."""

    name = "writes-overdue"
    severity = "critical"
    symbol = "limit"
    traits = Traits(precedence=28, explains_shards=True, fails_writes=True)
    wording = Wording(
        title="writes to {engine} fail or hang",
        ended="writes to {engine} failed or hung",
        over="writes to {engine} succeed again",
    )
    advice = Guidance(
        action="On {node}, check the free disk space, and the log for errors.",
        check="Look for errors of {shard} in the [log|logs] of {node} around {since}.",
    )
    opens_when = (
        "A write to an engine is overdue: it has not ended after 5 s. The finding opens `after_s` later, unless the"
        " engine has recovered."
    )
    closes_when = (
        "The engine recovers: its overdue writes end together; or a write ends, and none becomes overdue for"
        f" {duration_text(_CLEAR_MS)}. Or the node restarts, leaves or dies, or is no longer a replica of the shard."
    )
    limitations = "The node has to send the [counters of its engines](../howto/connecting-a-node.md)."
    kinds = (_OVERDUE, "Lsm.Operations")
    inputs = kinds
    thresholds = (after_s(10),)
    adds_up = True
    dated_late_ms = _CLEAR_MS
    stops_engine = True

    @staticmethod
    def shows_failed_writes(values: Mapping[str, str]) -> bool:
        return True

    def prepare_subjects(self) -> None:
        self._engines: Subjects[Engine, _Overdue] = self.create_subjects("engines", tuple[Engine, _Overdue])
        self._counts: Subjects[Engine, int] = self.create_subjects("counts", tuple[Engine, int])
        """How many overdue writes each of these engines has reported."""
        self._stalled: Subjects[Engine, bool] = self.create_subjects("stalled", tuple[Engine, bool])
        """Those of them that had a finding meanwhile, such as one about a stall."""

    def is_idle(self, kinds: Container[str]) -> bool:
        return not self._engines and _OVERDUE not in kinds

    def process_event(self, event: Event) -> None:
        engine = event.engine
        if event.is_from_replaced_process or event.data.get("count") == 0:
            return
        if event.kind == "WritesOverdue":
            self._counts.set_newest(engine, self._counts.get(engine, 0) + event.data["count"])
            self._engines.set_newest(engine, _Overdue(self.cluster.time.now_ms, has_succeeded=False))
            shard = None if event.shard is None else self.cluster.shards.evidence.get(event.shard)
            if shard is not None and event.subject_node in shard.stalled:
                self._stalled.set_newest(engine, True)
            detail = f"Writes to {self.cluster.engine_text(event)} have not ended after 5 s: they have failed, or hang."
            self.cases.report_condition(event.engine_subject, detail, witnesses=(event.node,))
        elif engine in self._engines:
            self._process_count(event, self._engines[engine])

    def _process_count(self, event: Event, overdue: _Overdue) -> None:
        begun = event.data["writes_begun"]
        ended = event.data["writes_ended"]
        # Some writes always end a second after they began. So only a burst shows that the overdue ones have ended.
        has_caught_up = 0 < self._counts.get(event.engine, 0) <= ended - begun and ended >= 2 * begun
        # The engine counts as stalled for as long as a finding is open, also for a shard that it begins to lead.
        # Without any finding, the case goes on, so that frequent short delays add up.
        if has_caught_up and (event.engine in self._stalled or self.cases.is_current_problem(event.engine_subject)):
            self._end(event.engine)
        elif ended:
            self._engines.set_newest(event.engine, overdue._replace(has_succeeded=True))

    def process_second(self) -> None:
        cluster = self.cluster
        for (node, shard), overdue in list(self._engines.items()):
            subject = subject_of((node, shard))
            has_moved = shard is not None and shard not in cluster.shards.of_node(node)
            if has_moved:
                self.cases.close_case(subject, may_return=False)
            is_clear = cluster.time.now_ms - overdue.at_ms >= _CLEAR_MS
            has_recovered = is_clear and overdue.has_succeeded
            is_observed = self._has_all_counters(node, overdue.at_ms)
            may_have_recovered_in_time = is_clear and not is_observed and not self.cases.is_current_problem(subject)
            if has_recovered or may_have_recovered_in_time or subject not in self.cases:
                self._end((node, shard))

    def _end(self, engine: Engine) -> None:
        del self._engines[engine]
        self._counts.pop(engine, None)
        self._stalled.pop(engine, None)
        self.cases.end_condition(subject_of(engine))

    def _has_all_counters(self, node: int, from_ms: int) -> bool:
        members = self.cluster.members
        return members.is_talking(node) and members[node].complete_since_ms(self.cluster.time.now_ms) < from_ms

    def process_node_end(self, node: int, reason: str) -> None:
        # A lost connection to the daemon is no recovery.
        if reason != "disconnected":
            self.cases.close_cases_of_node(node)


class _RepeatedFailureRule(NodeRule):
    """A warning about failures that a node reports ``_TIMES`` times, and that no worse problem explains.

    :cvar within_ms: the longest time between two of them. The finding closes after this time without one.
    """

    severity = "warning"
    symbol = "limit"
    traits = Traits(shows_outage=True, fails_some_writes=True)
    within_ms: ClassVar[int]

    def prepare_subjects(self) -> None:
        self._times_ms: Subjects[int, list[int]] = self.create_subjects("times_ms", tuple[int, list[int]])
        """The last failures of each node that have counted, the oldest first."""

    def _count_failure(self, node: int, detail: str) -> None:
        cluster = self.cluster
        if node in cluster.client_writes.failing or cluster.statuses.has_trouble(cluster.shards.of_node(node)):
            self._times_ms.pop(node, None)
            self.cases.close_case({"node": node})
            return
        now_ms = cluster.time.now_ms
        times_ms = self._times_ms.get(node, [])
        if not times_ms or now_ms - times_ms[-1] > self.within_ms:
            times_ms = [now_ms]
        elif now_ms - times_ms[-1] >= _APART_MS:
            times_ms = [*times_ms, now_ms][-_TIMES:]
        self._times_ms.set_newest(node, times_ms)
        if len(times_ms) == _TIMES and cluster.members.is_talking(node):
            self.cases.report_condition({"node": node}, detail, since_ms=times_ms[0], expires_after_ms=self.within_ms)


class WriteErrors(_RepeatedFailureRule):
    """A few writes keep failing, as when one shard of many is damaged."""

    name = "write-errors"
    is_momentary = True
    wording = Wording(
        title="some writes have failed on {node}",
        ended="some writes failed on {node}",
        expired="the last write failed on {node}",
    )
    advice = Guidance(
        action="On {node}, check the free disk space, and the log for errors.",
        check="Look for errors in the [log|logs] of {node} from {since} on.",
    )
    within_ms = ERROR_MEMORY_MS
    opens_when = (
        f"On {_TIMES} occasions, writes to a node have ended with an error or were overdue. Each occasion is"
        f" {duration_text(_APART_MS)} to {duration_text(within_ms)} after the previous one."
    )
    closes_when = f"No write ends with an error or is overdue for {duration_text(within_ms)}."
    limitations = "Failures do not count while a shard of the node elects a leader, is at risk or takes no writes."
    kinds = ("Requests", _OVERDUE)
    inputs = ("Requests", "Lsm.Operations")

    def process_event(self, event: Event) -> None:
        if event.data.get("count") or event.data.get("writes_failed"):
            node = event.subject_node
            self._count_failure(node, f"Writes have repeatedly failed on {self.cluster.node_text(node)}.")


class WritesUnanswered(_RepeatedFailureRule):
    """The writes to a leader get no outcome, while other nodes serve writes. That can be harmless."""

    name = "writes-unanswered"
    is_momentary = True
    wording = Wording(
        title="writes to {node} have no outcome",
        ended="writes to {node} had no outcome",
        rest="they hang, or they are invalid, repeated or meant for another node",
        over="writes succeed again on {node}",
    )
    advice = Guidance(
        action="Check whether clients can write to the shards that {node} [leads|lead].",
        check="Look at how the writes to {node} were answered around {since}.",
        event_types="requests",
    )
    within_ms = 60_000
    opens_when = (
        f"On {_TIMES} occasions, writes to a node that leads shards got no outcome, and no write has succeeded there"
        f" since the first. Each occasion is {duration_text(_APART_MS)} to {duration_text(within_ms)} after the"
        " previous one."
    )
    closes_when = f"A write succeeds on the node; or no write is unanswered for {duration_text(within_ms)}."
    limitations = "NoriKV counts no outcome for [some harmless writes](watching.md#failing-writes) either."
    kinds = ("Requests",)
    inputs = kinds

    def process_event(self, event: Event) -> None:
        node = event.subject_node
        if not has_operations(event):
            return
        if event.data["writes_succeeded"]:
            self._times_ms.pop(node, None)
            self.cases.end_condition({"node": node})
        elif event.data["writes_unanswered"] and self.cluster.statuses.shards_by_leader[node]:
            self._count_failure(node, f"Writes to {self.cluster.node_text(node)} have no outcome, and none succeeds.")
