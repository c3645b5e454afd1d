"""The rule about writes that an engine has begun and never ended. NoriKV has acknowledged them, and skips them."""

from collections.abc import Iterator, Mapping

import msgspec

from vizd.diagnosis.findings.rule import Guidance, Rule, Subjects, Suspect, Wording
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.event_time import event_time_ms
from vizd.diagnosis.verdicts.phrases import duration_text
from vizd.diagnosis.verdicts.storage.span import Engine, subject_of

__all__ = ["WritesLost"]

_NOTICED_MS = 7_000
"""A write is reported as overdue within this time of its start."""
_CONFIRMED_MS = 15_000
_MAX_BACKLOG_MS = 120_000
"""An engine that ends more writes than before works off a backlog, for at most this time. It always has one open."""
_TOGETHER_MS = 10_000
"""Losses that would be confirmed within this time are reported together, so that the message names all shards."""
_EXPIRES_AFTER_MS = 120_000
"""No event shows that the keys are back. The finding stays for so long, to be seen."""


class _Counts(msgspec.Struct, array_like=True):
    """The writes of one engine that have begun and not ended.

    :ivar from_ms: since when they are counted.
    :ivar usual: their number at least ``_NOTICED_MS`` ago, and so before the start of a write that is overdue now.
    :ivar noted: their number at ``noted_ms``, which is the next ``usual``.
    :ivar overdue_ms: when the first one became overdue; 0: none is in doubt.
    :ivar lowest: their lowest number since the last one became overdue, after a later write had ended.
    :ivar rate: how many have lately ended with each report, and ``peak_rate`` the most before one became overdue.
    :ivar claimed: how many were reported as lost just before ``from_ms``.
    """

    from_ms: int
    open: int = 0
    usual: int = 0
    noted: int = 0
    noted_ms: int = 0
    overdue_ms: int = 0
    lowest: int | None = None
    rate: float = 0
    peak_rate: float = 0
    claimed: int = 0

    def count(self, begun: int, ended: int) -> None:
        """Process a report of the engine."""
        self.open += begun - ended
        # A mean that started at 0 would make the usual rate of a new engine look like a backlog.
        self.rate = (self.rate + ended) / 2 if self.rate else ended
        if not self.overdue_ms:
            self.peak_rate = max(self.rate, 0.99 * self.peak_rate)

    def has_backlog(self, now_ms: int) -> bool:
        """Return whether the engine is still applying the writes that waited behind the overdue ones."""
        return self.rate > 1.2 * self.peak_rate and now_ms - self.overdue_ms < _MAX_BACKLOG_MS


class WritesLost(Rule):
    """Overdue writes stay open, while later ones end."""

    name = "writes-lost"
    severity = "critical"
    symbol = "noleader"
    traits = Traits(
        precedence=5, may_lose_data=True, loses_data_at_start=True, if_disproved="writes-overdue", course="lost keys"
    )
    is_momentary = True
    wording = Wording(
        title="writes to {engine} began and never ended",
        ended="writes to {engine} began and never ended",
        rest="NoriKV acknowledges a write before it applies it, and skips one that fails",
    )
    _READ_BACK = "Read back the keys that were written to {engine} from {since} until {until}."
    advice = Guidance(
        action=f"{_READ_BACK} See the runbook at once: until the next flush, a restart may restore missing ones.",
        check=f"{_READ_BACK} Write the missing ones again.",
    )
    opens_when = (
        "Writes to an engine were overdue and never end, although later writes do. The daemon sees this in the number"
        " of unfinished writes, which have begun and not ended. It first lets the engine apply the writes that have"
        f" queued up. The finding opens if the number then does not fall for {duration_text(_CONFIRMED_MS)}, and is"
        " still higher than before the overdue writes."
    )
    closes_when = (
        f"After {duration_text(_EXPIRES_AFTER_MS)}, even if the keys are still missing. The finding closes earlier if"
        " the writes end after all. Then none is lost, and the incident says that they hung."
    )
    limitations = (
        "The node has to send the [counters of its engines](../howto/connecting-a-node.md). A loss is missed if the"
        " node restarts or loses events first. The counters do not show how many keys are lost."
    )
    kinds = ("Lsm.WritesOverdue", "Lsm.Operations")
    inputs = kinds

    @staticmethod
    def shows_failed_writes(values: Mapping[str, str]) -> bool:
        return True

    def prepare_subjects(self) -> None:
        self._counts: Subjects[Engine, _Counts] = self.create_subjects("counts", tuple[Engine, _Counts])
        self._steady_ms: Subjects[Engine, int] = self.create_subjects("steady_ms", tuple[Engine, int])
        """Since when an engine has had its ``lowest`` number of open writes."""

    def process_event(self, event: Event) -> None:
        if event.is_from_replaced_process or event.restated or event.subject_node not in self.cluster.members:
            return
        engine = event.engine
        now_ms = self.cluster.time.now_ms
        counts = self._valid_counts(engine)
        # After a pause of the daemon, the reports from before the overdue write arrive late.
        at_ms = event_time_ms(event, self.cluster.members, now_ms)
        if not counts.overdue_ms and at_ms - counts.noted_ms >= _NOTICED_MS:
            counts.usual, counts.noted, counts.noted_ms = counts.noted, counts.open, at_ms
        if event.data.get("count"):
            counts.overdue_ms = counts.overdue_ms or now_ms
            counts.lowest = None
            self._steady_ms.pop(engine, None)
        begun = event.data.get("writes_begun", 0)
        ended = event.data.get("writes_ended", 0)
        counts.count(begun, ended)
        if counts.claimed and counts.open + counts.claimed <= 0:
            self.cases.end_condition(subject_of(engine))
        if not counts.overdue_ms or not ended:
            return
        if counts.open <= counts.usual:
            del self._counts[engine]
            return
        # While the number falls, the engine is catching up.
        starts_wait = begun > 0 if counts.lowest is None else counts.open < counts.lowest
        if starts_wait:
            counts.lowest = counts.open
        if starts_wait or counts.has_backlog(now_ms):
            self._steady_ms.set_newest(engine, now_ms)

    def _valid_counts(self, engine: Engine) -> _Counts:
        """Return the counts of an engine. They start again after a restart or missing events."""
        member = self.cluster.members[engine[0]]
        counts = self._counts.get(engine)
        if counts is None or max(member.lost_ms, member.process_ms) > counts.from_ms:
            counts = _Counts(from_ms=self.cluster.time.now_ms)
            self._counts.set_newest(engine, counts)
        return counts

    def suspects(self) -> Iterator[Suspect]:
        members = self.cluster.members
        for engine, counts in self._counts.items():
            node, _ = engine
            if counts.overdue_ms and members.is_talking(node) and members[node].process_ms <= counts.from_ms:
                detail = f"Overdue writes to {self.cluster.engine_text(engine)} have not ended."
                yield Suspect(subject_of(engine), counts.overdue_ms - _NOTICED_MS, detail)

    def process_second(self) -> None:
        cluster = self.cluster
        waited_ms: dict[Engine, int] = {}
        for engine, steady_ms in list(self._steady_ms.items()):
            member = cluster.members.get(engine[0])
            if member is None or not self._valid_counts(engine).overdue_ms:
                del self._steady_ms[engine]
            elif cluster.members.is_talking(engine[0]):
                waited_ms[engine] = member.observed_ms(cluster.time, steady_ms)
        if max(waited_ms.values(), default=0) < _CONFIRMED_MS:
            return
        for engine in [each for each in waited_ms if waited_ms[each] >= _CONFIRMED_MS - _TOGETHER_MS]:
            counts = self._counts[engine]
            claimed = counts.claimed + counts.open - counts.usual
            self._counts.set_newest(engine, _Counts(from_ms=cluster.time.now_ms, claimed=claimed))
            self.cases.report_condition(
                subject_of(engine),
                f"Writes to {cluster.engine_text(engine)} never ended, although later ones did. They may be lost.",
                since_ms=counts.overdue_ms - _NOTICED_MS,
                expires_after_ms=_EXPIRES_AFTER_MS,
            )
