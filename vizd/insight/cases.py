"""The subjects of one rule for which its condition holds, and the findings about them.

A finding opens after the condition has held for some time, and closes after it has not held for some time. In between
it is updated at most once a second. ``Cases.update_findings`` decides this at the end of each window, once for each
subject. A finding therefore never opens twice in one window, and its id can contain the seq of the window.
"""

import heapq
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple, Protocol, TypeVar

import msgspec

from vizd.eventlog.window import Position
from vizd.insight.finding import Finding, FindingStore
from vizd.state.snapshots import CopiedDict
from vizd.verdicts.cluster import Cluster

__all__ = ["LAPSED", "OVER", "CaseChange", "Cases", "Case", "Schedule"]

_MAX_POSITIONS = 4
"""The number of first positions, and of last positions, that are kept as evidence."""
_SETTLING_MS = 5_000
"""Half the time for which the findings about measurements wait before they close."""


class Case(msgspec.Struct, array_like=True, eq=False):
    """A subject for which the condition of a rule holds, or held until recently.

    :ivar key: identifies the subject within its rule.
    :ivar since_ms: when the condition began to hold.
    :ivar span_ms: witnesses with missing events after this time make the finding inconclusive.
    :ivar seen_ms: when the rule last reported that the condition holds.
    :ivar lapses_ms: the case ends at this time, unless the rule reports the condition again; ``None``: no limit.
    :ivar ceased_ms: when the condition ceased to hold; ``None``: it holds.
    :ivar witnesses: nodes whose events could contradict the finding.
    :ivar first: positions after the first windows that show the condition; ``last``: the same for the last windows.
    :ivar finding: its newest version; ``None``: no finding is open yet.
    :ivar told_ms: the time of that version.
    :ivar due_ms: see ``Schedulable``, also for ``turn``.
    :ivar values: what the sentences of the rule need, see ``Wording``.
    """

    key: str
    subject: dict[str, Any]
    since_ms: int
    span_ms: int
    seen_ms: int
    detail: str = ""
    conclusive: bool = True
    witnesses: frozenset[int] = frozenset()
    lapses_ms: int | None = None
    ceased_ms: int | None = None
    first: list[Position] = []
    last: list[Position] = []
    finding: Finding | None = None
    told_ms: int = 0
    due_ms: int | None = None
    turn: int = 0
    values: dict[str, str] = {}

    @property
    def finding_id(self) -> str | None:
        """The id of its finding; ``None`` if it has none yet."""
        return self.finding.id if self.finding else None

    def has_ceased(self, now_ms: int) -> bool:
        """Return whether the condition has not held for some seconds. A value near its limit crosses it often."""
        return self.ceased_ms is not None and now_ms >= self.ceased_ms + _SETTLING_MS

    def add_evidence(self, position: Position) -> None:
        """Add a position to the evidence."""
        if self.first and (self.last or self.first)[-1] == position:
            return
        if len(self.first) < _MAX_POSITIONS:
            self.first.append(position)
        else:
            self.last.append(position)
            del self.last[:-_MAX_POSITIONS]


_MAX_OUTDATED = 1_000
"""If there are more outdated entries than this, and more than valid ones, they are removed."""


class Schedulable(Protocol):
    """An item of a ``Schedule``.

    :ivar due_ms: when it is due; ``None``: it is not scheduled. Setting it to ``None`` cancels the item.
    :ivar turn: of two items that are due at the same time, the one with the lower number is first.
    """

    due_ms: int | None
    turn: int


D = TypeVar("D", bound=Schedulable)


class Schedule(list[tuple[int, int, D]]):
    """A heap of times. Each item is due at its earliest time; its other entries are outdated and are skipped."""

    def __init__(self, before_change: Callable[[D], object] = lambda each: None) -> None:
        """
        :param before_change: is called with each due item before its ``due_ms`` is cleared.
        """
        self._before_change = before_change
        self._last_number = 0

    def add_item(self, each: D, at_ms: int, others: int) -> None:
        """Schedule an item, unless it is already scheduled for an earlier time.

        :param others: the number of items that can be scheduled. It limits the size of the heap.
        """
        if each.due_ms is not None and each.due_ms <= at_ms:
            return
        each.due_ms = at_ms
        self._last_number = each.turn = self._last_number + 1
        heapq.heappush(self, (at_ms, each.turn, each))
        if len(self) > 2 * others + _MAX_OUTDATED:
            self[:] = [entry for entry in self if _is_valid(entry)]
            heapq.heapify(self)

    def restore(self, things: Iterable[D]) -> None:
        """Restore the schedule from the ``due_ms`` and ``turn`` of its items."""
        self[:] = [(each.due_ms, each.turn, each) for each in things if each.due_ms is not None]
        heapq.heapify(self)
        self._last_number = max((turn for _, turn, _ in self), default=0)

    def pop_due(self, now_ms: int) -> Iterator[D]:
        """Remove and yield the items that are due at ``now_ms``, the earliest first."""
        while self and self[0][0] <= now_ms:
            entry = heapq.heappop(self)
            if _is_valid(entry):
                self._before_change(entry[2])
                entry[2].due_ms = None
                yield entry[2]


def _is_valid(entry: tuple[int, int, Schedulable]) -> bool:
    """Return whether the entry is not outdated."""
    return entry[2].due_ms is not None and entry[2].turn == entry[1]


_UPDATE_MS = 1_000
OVER, LAPSED = "over", "lapsed"
"""How a problem has ended: its rule has seen the end; or it was not reported again."""


class CaseChange(NamedTuple):
    """A case has become a problem, has changed, or has ended.

    A problem has a finding, or waits for one because ``Cases.MAX_OPEN`` are open.

    :ivar ended_ms: ``None``: it lasts.
    :ivar end: ``OVER`` or ``LAPSED``; empty if only the evidence has ended, as when a node dies.
    """

    case: Case
    ended_ms: int | None = None
    end: str = ""


class Cases:
    """The cases of one rule.

    :ivar of_window: the changes of problems in the current window.
    :cvar MAX_SUBJECTS: the number of cases, as ``Shards.MAX_SHARDS``; further subjects are ignored.
    :cvar MAX_OPEN: the number of findings that are open at once; further ones open when others close. A user does not
        read more findings of one rule, and no rule can displace the findings of others.
    """

    MAX_SUBJECTS = 65_536
    MAX_OPEN = 100

    def __init__(
        self,
        rule: str,
        severity: str,
        cluster: Cluster,
        store: FindingStore,
        opens_after_ms: int = 0,
        closes_after_ms: int = 0,
    ) -> None:
        """
        :param opens_after_ms: how long the condition must hold before a finding opens.
        :param closes_after_ms: how long the condition must not hold before a finding closes.
        """
        self.of_window: list[CaseChange] = []
        self._rule = rule
        self._severity = severity
        self._cluster = cluster
        self._finding_store = store
        self._opens_after_ms = opens_after_ms
        self._closes_after_ms = closes_after_ms
        self._cases: CopiedDict[str, Case] = CopiedDict(tuple[str, Case])
        self._open: dict[str, Case] = {}
        self._waiting: dict[str, Case] = {}
        self._changed: dict[str, Case] = {}
        self._schedule = Schedule[Case](lambda case: self._cases.get(case.key))

    def __len__(self) -> int:
        return len(self._cases)

    def __contains__(self, subject: Mapping[str, Any]) -> bool:
        return _key(subject) in self._cases

    @property
    def is_truncated(self) -> bool:
        """Whether findings are waiting because ``MAX_OPEN`` others are open."""
        return bool(self._waiting)

    def is_problem(self, subject: Mapping[str, Any]) -> bool:
        """Return whether a subject has an open finding, or waits for one."""
        key = _key(subject)
        return key in self._open or key in self._waiting

    def problems(self) -> list[Case]:
        """Return the cases that have an open finding, or wait for one."""
        return [*self._open.values(), *self._waiting.values()]

    # Reports of the rule.

    def report_condition(
        self,
        subject: Mapping[str, Any],
        detail: str,
        *,
        values: dict[str, str] | None = None,
        witnesses: Iterable[int] = (),
        conclusive: bool = True,
        since_ms: int | None = None,
        lapses_after_ms: int | None = None,
        evidence: Iterable[Position] = (),
    ) -> None:
        """Report that the condition holds for a subject.

        :param detail: the text of the finding. A new text updates the finding, and adds the current window to its
            evidence.
        :param values: see ``Wording``.
        :param witnesses: nodes whose events could contradict the finding. It is inconclusive if any of their events
            since the beginning are missing.
        :param since_ms: when the condition began to hold, for a new case; default: now.
        :param lapses_after_ms: the case ends after this time unless the condition is reported again; default: it ends
            with ``end_condition``.
        :param evidence: positions after earlier windows that show the condition, in order.
        """
        key, now_ms = _key(subject), self._cluster.time.now_ms
        begin_ms = now_ms if since_ms is None else since_ms
        span_ms = min(begin_ms, self._cluster.time.window_start_ms)
        case = self._cases.get(key)
        if case is None:
            if len(self._cases) >= self.MAX_SUBJECTS:
                return
            case = self._cases[key] = Case(key, dict(subject), begin_ms, span_ms, now_ms)
        elif case.ceased_ms is not None:
            case.ceased_ms = None
            if case.finding is None:
                case.since_ms, case.span_ms = begin_ms, span_ms
            else:
                self.of_window.append(CaseChange(case))
        if detail != case.detail:
            if not case.detail:
                for position in evidence:
                    case.add_evidence(position)
            case.add_evidence(self._cluster.time.position)
        case.detail = detail
        case.values = values or {}
        case.seen_ms = now_ms
        case.conclusive &= conclusive
        case.witnesses = frozenset(witnesses)
        case.lapses_ms = None if lapses_after_ms is None else now_ms + lapses_after_ms
        self._changed[key] = case

    def restart_condition(self, subject: Mapping[str, Any], detail: str, *, witnesses: Iterable[int] = ()) -> None:
        """Report that the condition holds from now on. An open finding about an earlier time closes."""
        case = self._cases.get(_key(subject))
        if case is not None and case.finding is not None:
            self._remove_case(case, self._cluster.time.now_ms, OVER)
        elif case is not None:
            case.since_ms, case.span_ms = self._cluster.time.now_ms, self._cluster.time.window_start_ms
            case.ceased_ms = None
        self.report_condition(subject, detail, witnesses=witnesses)

    def end_condition(self, subject: Mapping[str, Any]) -> None:
        """Report that the condition no longer holds. No effect if it did not hold."""
        if not self._cases:  # The usual case, and this method is called often.
            return
        case = self._cases.get(_key(subject))
        if case is not None and case.ceased_ms is None:
            case.ceased_ms = self._cluster.time.now_ms
            self._changed[case.key] = case

    def close_case(self, subject: Mapping[str, Any]) -> None:
        """Remove the case of a subject, and close its finding immediately. This is no recovery."""
        case = self._cases.get(_key(subject))
        if case is not None:
            self._remove_case(case, self._cluster.time.now_ms)

    def close_cases_of_node(self, node: int) -> None:
        """Remove all cases about a node, and close their findings immediately."""
        for case in [each for each in self._cases.values() if each.subject.get("node") == node]:
            self._remove_case(case, self._cluster.time.now_ms)

    # Keyframes.

    @property
    def by_key(self) -> CopiedDict[str, Case]:
        """The cases by key. Callers must not change them."""
        return self._cases

    @property
    def open_keys(self) -> list[str]:
        """The keys of the cases with an open finding, in the order in which the findings opened."""
        return list(self._open)

    @property
    def waiting_keys(self) -> list[str]:
        """The keys of the cases that wait because ``MAX_OPEN`` findings are open, in the order in which they began to
        wait.
        """
        return list(self._waiting)

    def restore(self, cases: Iterable[tuple[str, Case]], open_keys: Iterable[str], waiting_keys: Iterable[str]) -> None:
        """Restore the cases from a keyframe.

        :raises LookupError: a key belongs to none of the cases.
        """
        self._cases.update(cases)
        self._open = {key: self._cases[key] for key in open_keys}
        self._waiting = {key: self._cases[key] for key in waiting_keys}
        self._schedule.restore(self._cases.values())

    # At the end of a window.

    def update_findings(self) -> None:
        """Open, update and close the findings that are due. Fast if there are none."""
        if not (self._changed or self._schedule or self._waiting):
            return
        now_ms = self._cluster.time.now_ms
        touched, self._changed = self._changed, {}
        for case in touched.values():
            self._update_case(case, now_ms)
        for case in self._schedule.pop_due(now_ms):
            self._update_case(case, now_ms)
        while self._waiting and len(self._open) < self.MAX_OPEN:
            self._open_finding(next(iter(self._waiting.values())), now_ms)

    def check_missing_events(self) -> None:
        """Check whether open findings have become inconclusive because of missing events."""
        for case in self._open.values():
            if case.conclusive and case.witnesses and not self._is_conclusive(case):
                self._changed[case.key] = case

    def _update_case(self, case: Case, now_ms: int) -> None:
        if self._cases.get(case.key) is not case:
            return
        if case.ceased_ms is None and case.lapses_ms is not None and now_ms >= case.lapses_ms:
            self._remove_case(case, case.seen_ms, LAPSED)
        elif case.ceased_ms is not None:
            closes_ms = case.ceased_ms + (self._closes_after_ms if case.finding else 0)
            if now_ms >= closes_ms:
                self._remove_case(case, case.ceased_ms, OVER)
            elif case.has_ceased(now_ms):
                self._schedule_check(case, closes_ms)
                self.of_window.append(CaseChange(case))
            else:
                self._schedule_check(case, min(closes_ms, case.ceased_ms + _SETTLING_MS))
        else:
            if case.lapses_ms is not None:
                self._schedule_check(case, case.lapses_ms)
            if case.finding is not None:
                self._update_finding(case, case.finding, now_ms)
                return
            if case.key in self._waiting:
                return
            # Time in which the daemon did not listen does not show that the condition held.
            if self._opens_after_ms:
                case.since_ms = max(case.since_ms, self._cluster.time.listening_ms)
            if now_ms >= case.since_ms + self._opens_after_ms:
                self._open_finding(case, now_ms)
            else:
                self._schedule_check(case, case.since_ms + self._opens_after_ms)

    def _schedule_check(self, case: Case, at_ms: int) -> None:
        self._schedule.add_item(case, at_ms, len(self._cases))

    def _open_finding(self, case: Case, now_ms: int) -> None:
        if len(self._open) >= self.MAX_OPEN:
            self._waiting[case.key] = case
            self.of_window.append(CaseChange(case))
            return
        self._waiting.pop(case.key, None)
        self._open[case.key] = case
        self._cases[case.key].add_evidence(self._cluster.time.position)
        self._store_version(case, f"{self._rule}/{case.key}/{self._cluster.time.position.seq}", now_ms, is_open=True)

    def _update_finding(self, case: Case, stored: Finding, now_ms: int) -> None:
        if case.detail == stored.detail and self._is_conclusive(case) == stored.conclusive:
            return
        if now_ms >= case.told_ms + _UPDATE_MS:
            self._store_version(case, stored.id, now_ms, is_open=True)
        else:
            self._schedule_check(case, case.told_ms + _UPDATE_MS)

    def _remove_case(self, case: Case, last_ms: int, end: str = "") -> None:
        del self._cases[case.key]
        if self._open.pop(case.key, None) or self._waiting.pop(case.key, None):
            self.of_window.append(CaseChange(case, max(last_ms, case.since_ms), end))
        case.due_ms = None
        if case.finding is not None:
            self._store_version(case, case.finding.id, max(last_ms, case.since_ms), is_open=False)

    def _store_version(self, case: Case, name: str, last_ms: int, *, is_open: bool) -> None:
        if is_open:
            self.of_window.append(CaseChange(case))
        case.conclusive = self._is_conclusive(case)
        case.told_ms = self._cluster.time.now_ms
        case.finding = self._finding_store.store_version(
            Finding(
                name,
                self._rule,
                self._severity,
                self._cluster.subject_with_name(case.subject),
                case.since_ms,
                last_ms,
                is_open,
                case.conclusive,
                case.detail,
                (*case.first, *case.last),
                0,
                case.told_ms,
            )
        )

    def _is_conclusive(self, case: Case) -> bool:
        return case.conclusive and self._cluster.has_all_events(case.witnesses, case.span_ms)


def _key(subject: Mapping[str, Any]) -> str:
    return "/".join(f"{name}-{value}" for name, value in subject.items()) or "daemon"
