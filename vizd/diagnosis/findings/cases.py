"""The cases of one rule: the subjects for which its condition holds, and the findings about them.

A ``Case`` starts when the rule reports the condition for a subject, and then goes through the states of ``CaseState``.
It is removed when its condition ends or expires, or the rule closes it. After the end of its condition, an open case
first stays for ``closes_after_ms``, and continues if the condition returns.

A case is *paused* while the daemon has interrupted a stream that it rests on. It then neither opens, expires, nor
closes for lack of evidence. One about a node continues when the node reconnects, and is removed if the node does not.

If the times of a rule add up, each case has a ``Recurrence``. That outlasts the case, and the next one continues it.

Findings open only in ``Cases.update_findings``, at the end of a window. A subject therefore never gets two findings in
one window, and the sequence number of the window makes the id of a finding unique.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from msgspec.structs import replace

from vizd.diagnosis.findings.case import OVER, REPORT_EXPIRED, SETTLING_MS, Case, CaseChange
from vizd.diagnosis.findings.case_table import CaseState, CaseTable
from vizd.diagnosis.findings.finding import Finding, FindingStore
from vizd.diagnosis.findings.recurrence import Recurrence
from vizd.diagnosis.findings.schedule import Schedule
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.status import TALKING
from vizd.eventlog.marks import INTERRUPTED
from vizd.eventlog.window import Position
from vizd.state.snapshots import CopiedDict

__all__ = ["Cases"]

_UPDATE_INTERVAL_MS = 1_000
"""A finding changes at most this often, although a rule may report a new value in each window."""


class Cases:
    """The cases of one rule. The rule reports its condition here, and ``update_findings`` turns that into findings.

    :ivar of_window: the changes of problems in the current window. It must stay the same list: ``Insight`` keeps it.
    :cvar MAX_SUBJECTS: the most cases at once: one for each shard that the verdicts keep. Further subjects are ignored.
    :cvar MAX_OPEN: the most findings that are open at once; further ones open when others close. A user does not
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
        recurrences: CopiedDict[str, Recurrence] | None = None,
    ) -> None:
        """
        :param rule: the name of the rule.
        :param severity: the severity of its findings.
        :param store: receives each version of its findings.
        :param opens_after_ms: how long the condition must hold before a finding opens.
        :param closes_after_ms: how long after the end of the condition a finding closes.
        :param recurrences: keeps the episodes of removed cases, by key and the oldest first; ``None``: the times of the
            rule do not add up.
        """
        self.of_window: list[CaseChange] = []
        self._rule = rule
        self._severity = severity
        self._cluster = cluster
        self._finding_store = store
        self._opens_after_ms = opens_after_ms
        self._closes_after_ms = closes_after_ms
        self._recurrences = recurrences
        self._table = CaseTable()
        self._changed: dict[str, Case] = {}
        """The cases that ``update_findings`` has to check at the end of this window."""
        self._schedule = Schedule[Case](before_change=lambda case: self._table.get(case.key))

    def __len__(self) -> int:
        """Return the number of cases, with or without a finding. So ``if cases`` asks whether there are any."""
        return len(self._table.by_key)

    @property
    def is_idle(self) -> bool:
        """Whether ``end_condition`` and ``close_case`` would have no effect, for any subject."""
        return not (self._table.by_key or self._recurrences)

    def __contains__(self, subject: Mapping[str, Any]) -> bool:
        """Return whether a subject has a case, with or without a finding."""
        return _key(subject) in self._table.by_key

    def get(self, subject: Mapping[str, Any]) -> Case | None:
        """Return the case of a subject; ``None`` if it has none. Callers must not change it."""
        return self._table.get(_key(subject))

    @property
    def is_truncated(self) -> bool:
        """Whether findings are waiting because ``MAX_OPEN`` others are open, or further subjects would be ignored."""
        return self._table.count(CaseState.WAITING) > 0 or len(self._table.by_key) >= self.MAX_SUBJECTS

    def is_problem(self, subject: Mapping[str, Any]) -> bool:
        """Return whether a subject has an open finding, or waits for one."""
        return self._table.is_problem(_key(subject))

    def is_current_problem(self, subject: Mapping[str, Any]) -> bool:
        """Return whether a subject is a problem, and not only kept as one in case its condition returns."""
        case = self.get(subject)
        return case is not None and self._table.is_problem(case.key) and case.ceased_ms is None

    def problems(self) -> list[Case]:
        """Return the cases that have an open finding, or wait for one."""
        return self._table.in_state(CaseState.OPEN) + self._table.in_state(CaseState.WAITING)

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
        cause_ms: int | None = None,
        expires_after_ms: int | None = None,
        evidence: Iterable[Position] = (),
    ) -> None:
        """Report that the condition holds for a subject. A new subject is ignored if there are ``MAX_SUBJECTS``.

        :param detail: the text of the finding. A new text updates the finding, and adds the current window to its
            evidence.
        :param values: the texts for the placeholders in the ``Wording`` of the rule.
        :param witnesses: nodes whose events could contradict the finding. It is inconclusive if any of their events
            since the start of the condition are missing.
        :param conclusive: ``False`` if the rule already knows that events are missing which could contradict it.
        :param since_ms: when the condition started to hold, for a new case; default: now.
        :param cause_ms: when the fault probably began, if that was before ``since_ms``. The wait for a finding does not
            start earlier, but a fault that is noticed late each time adds up with its whole length.
        :param expires_after_ms: the case ends after this time unless the condition is reported again; default: it ends
            with ``end_condition``.
        :param evidence: positions after earlier windows that show the condition, in order. Only the first report of a
            case uses them.
        """
        time = self._cluster.time
        if since_ms is None:
            since_ms = time.now_ms
        # ``now_ms`` is the end of the window, but events that are missing within it count as well.
        witnessed_from_ms = min(since_ms, time.window_start_ms)
        key = _key(subject)
        case = self._table.get(key)
        if case is None:
            if len(self._table.by_key) >= self.MAX_SUBJECTS:
                return
            case = Case(key, dict(subject), since_ms, witnessed_from_ms, seen_ms=time.now_ms)
            self._table.add(case)
            if self._recurrences is not None:
                case.recurrence = self._recurrences.pop(key, None)
            self._begin_episode(case, since_ms, cause_ms)
        elif case.ceased_ms is not None:
            self._continue_case(case, since_ms, witnessed_from_ms)
            self._begin_episode(case, since_ms, cause_ms)

        if detail != case.detail:
            is_first_report = not case.detail
            if is_first_report:
                for position in evidence:
                    case.add_evidence(position)
            case.add_evidence(time.position)
        case.detail = detail
        case.values = values or {}
        case.seen_ms = time.now_ms
        case.conclusive = case.conclusive and conclusive
        case.witnesses = frozenset(witnesses)
        case.expires_ms = None if expires_after_ms is None else time.now_ms + expires_after_ms
        self._changed[key] = case

    def _continue_case(self, case: Case, since_ms: int, witnessed_from_ms: int) -> None:
        """Continue a case whose condition holds again. If it has no finding yet, a new wait for one starts."""
        case.ceased_ms = None
        if case.finding is None:
            case.since_ms = since_ms
            case.witnessed_from_ms = witnessed_from_ms
        if self._table.is_problem(case.key):
            self.of_window.append(CaseChange(case))

    def _begin_episode(self, case: Case, since_ms: int, cause_ms: int | None) -> None:
        """Add an episode to the recurrence of a case. Without a finding, the case dates from the first that counts."""
        if self._recurrences is None:
            return
        now_ms = self._cluster.time.now_ms
        began_ms = min(cause_ms or since_ms, since_ms)
        episode = Recurrence(began_ms, lead_ms=since_ms - began_ms)
        if case.recurrence is None or case.recurrence.is_forgotten(now_ms):
            case.recurrence = episode
        else:
            case.recurrence = case.recurrence.resumed(episode, now_ms)
        if case.finding is None:
            case.since_ms = case.recurrence.first_ms

    def restart_condition(self, subject: Mapping[str, Any], detail: str, *, witnesses: Iterable[int] = ()) -> None:
        """As ``report_condition``, but the earlier time does not count: a problem ends, and the case starts again."""
        case = self._table.get(_key(subject))
        if case is not None and self._table.is_problem(case.key):
            self._remove_case(case, self._cluster.time.now_ms, OVER)
        elif case is not None:
            case.since_ms = self._cluster.time.now_ms
            case.witnessed_from_ms = self._cluster.time.window_start_ms
            case.ceased_ms = None
        self.report_condition(subject, detail, witnesses=witnesses)

    def backdate_pending(self, subject: Mapping[str, Any], since_ms: int) -> None:
        """If the case of a subject is pending, let its wait for a finding count from an earlier time."""
        case = self.get(subject)
        if case is not None and not self.is_problem(subject):
            case.since_ms = min(case.since_ms, since_ms)
            self._changed[case.key] = case

    def skip_wait(self, subject: Mapping[str, Any]) -> None:
        """If the case of a subject is pending, open its finding at the end of this window."""
        case = self.get(subject)
        if case is not None and not self.is_problem(subject):
            case.is_urgent = True
            self._changed[case.key] = case

    def end_condition(self, subject: Mapping[str, Any], *, at_ms: int | None = None) -> None:
        """Report that the subject has recovered: the condition does not hold since ``at_ms``, by default now."""
        # This is hot, and most rules have no cases most of the time.
        if self.is_idle:
            return
        key = _key(subject)
        case = self._table.get(key)
        if case is not None:
            self._cease(case, at_ms or self._cluster.time.now_ms, has_recovered=True)
        elif self._recurrences and key in self._recurrences:
            # The case was closed for lack of evidence, and the recovery shows only now.
            self._recurrences[key] = replace(self._recurrences[key], has_recovered=True)

    def _cease(self, case: Case, at_ms: int, *, has_recovered: bool) -> None:
        if case.recurrence is not None:
            case.recurrence = case.recurrence.ended(at_ms, has_recovered=has_recovered)
        if case.ceased_ms is None:
            case.ceased_ms = at_ms
            self._changed[case.key] = case

    def close_case(self, subject: Mapping[str, Any], *, may_return: bool = True) -> None:
        """Report that there is no evidence of the condition any more. Incidents do not call this a recovery.

        The finding closes at once, unless the condition keeps returning.

        :param may_return: ``False`` if the subject is out of use, so that the finding closes in any case.
        """
        case = self._table.get(_key(subject))
        if case is None or (may_return and case.is_paused):
            return
        if may_return and case.is_recurring:
            self._cease(case, self._cluster.time.now_ms, has_recovered=False)
        else:
            self._remove_case(case, self._cluster.time.now_ms)

    def forget_episodes(self, subject: Mapping[str, Any]) -> None:
        """Report that the next case of a subject is a new fault, and no return of an earlier one."""
        if self._recurrences:
            self._recurrences.pop(_key(subject), None)

    def close_cases_of_node(self, node: int, *, may_pause: bool = False) -> None:
        """Remove all cases about a node, including those about its engines, and close their findings at once.

        :param may_pause: if the daemon itself has ended the stream of the node, pause its problems instead.
        """
        now_ms = self._cluster.time.now_ms
        pauses = may_pause and self._stream_of(node) in (INTERRUPTED, TALKING)
        for case in self._table.about_node(node):
            if pauses and self.is_current_problem(case.subject):
                self.pause_case(case.subject)
            else:
                self._remove_case(case, now_ms)

    def pause_case(self, subject: Mapping[str, Any]) -> None:
        """Pause the case of a subject, if it has one. That of a shard lasts until ``resume_case`` is called."""
        case = self.get(subject)
        if case is not None:
            self._table.set_paused(case, is_paused=True)

    def resume_case(self, subject: Mapping[str, Any]) -> None:
        """Continue the case of a subject, if it is paused."""
        case = self.get(subject) if self._table.has_paused else None
        if case is not None and case.is_paused:
            self._table.set_paused(case, is_paused=False)
            self._renew(case, self._cluster.time.now_ms)

    def paused_subjects(self) -> list[Mapping[str, Any]]:
        """Return the subjects of the paused cases."""
        return [case.subject for case in self._table.paused()]

    def _stream_of(self, node: int) -> str | None:
        """Return the stream of a node at the end of the current window, in which it may have reconnected already."""
        member = self._cluster.members.get(node)
        return member.stream if member else None

    # Keyframes.

    @property
    def by_key(self) -> CopiedDict[str, Case]:
        """The cases by key. Callers must not change them."""
        return self._table.by_key

    @property
    def open_keys(self) -> list[str]:
        """The keys of the cases with an open finding, in the order in which the findings opened."""
        return self._table.keys_in(CaseState.OPEN)

    @property
    def waiting_keys(self) -> list[str]:
        """The keys of the cases that wait because ``MAX_OPEN`` findings are open, the longest waiting first."""
        return self._table.keys_in(CaseState.WAITING)

    def restore(self, cases: Iterable[tuple[str, Case]], open_keys: Iterable[str], waiting_keys: Iterable[str]) -> None:
        """Restore the cases from a keyframe. There must be no cases yet.

        :raises LookupError: a key belongs to none of the cases.
        """
        self._table.restore(cases, open_keys, waiting_keys)
        self._schedule.restore(self._table.by_key.values())

    # At the end of a window.

    def update_findings(self) -> None:
        """Open, update and close the findings that are due. Fast if there are none."""
        if not (self._changed or self._schedule or self._recurrences or self._table.has_held_cases):
            return
        now_ms = self._cluster.time.now_ms
        self._forget_recurrences(now_ms)
        if self._cluster.members.have_changed:
            self._follow_pauses(now_ms)
        changed = self._changed
        self._changed = {}
        for case in changed.values():
            self._update_case(case, now_ms)
        for case in self._schedule.pop_due(now_ms):
            self._update_case(case, now_ms)
        while self._has_room and (longest_waiting := self._table.longest_waiting()) is not None:
            self._open_finding(longest_waiting, now_ms)

    @property
    def _has_room(self) -> bool:
        """Whether a further finding may open."""
        return self._table.count(CaseState.OPEN) < self.MAX_OPEN

    def _follow_pauses(self, now_ms: int) -> None:
        """Continue the paused cases whose nodes have reconnected, and remove those whose nodes have failed to."""
        for case in self._table.paused():
            stream = self._stream_of(case.subject["node"]) if "node" in case.subject else INTERRUPTED
            if stream == TALKING:
                self.resume_case(case.subject)
            elif stream != INTERRUPTED:
                self._remove_case(case, now_ms)

    def _renew(self, case: Case, now_ms: int) -> None:
        """Take a condition as reported just now, because the daemon has not been receiving its reports."""
        if case.expires_ms is not None:
            case.expires_ms += now_ms - case.seen_ms
        case.seen_ms = now_ms
        self._changed[case.key] = case

    def _forget_recurrences(self, now_ms: int) -> None:
        while self._recurrences:
            oldest_key = next(iter(self._recurrences))
            is_excess = len(self._recurrences) > self.MAX_SUBJECTS
            if not is_excess and not self._recurrences[oldest_key].is_forgotten(now_ms):
                return
            del self._recurrences[oldest_key]

    def check_missing_events(self) -> None:
        """Find the open findings that missing events have made inconclusive. ``update_findings`` then updates them."""
        for case in self._table.in_state(CaseState.OPEN):
            if case.conclusive and case.witnesses and not self._is_conclusive(case):
                self._changed[case.key] = case

    def _update_case(self, case: Case, now_ms: int) -> None:
        """Remove a case, or open or update its finding, if that is due. Otherwise schedule its next check."""
        # Skip a case that has been removed since it changed. Its subject may even have a new case by now.
        if self._table.get(case.key) is not case:
            return
        if case.ceased_ms is not None:
            self._update_ceased(case, case.ceased_ms, now_ms)
            return
        if case.is_paused:
            return
        if case.expires_ms is not None:
            # A frozen daemon keeps its streams, and reads their reports only after it has continued.
            was_due_in_pause = self._cluster.time.pause.has_missed(case.expires_ms)
            if was_due_in_pause and case.finding is not None and "node" in case.subject:
                self._renew(case, now_ms)
            if now_ms >= case.expires_ms:
                self._remove_case(case, case.seen_ms, REPORT_EXPIRED)
                return
            self._schedule_check(case, case.expires_ms)
        if case.finding is not None:
            self._update_finding(case, case.finding, now_ms)
        elif not self._table.is_problem(case.key):
            self._open_if_due(case, now_ms)

    def _update_ceased(self, case: Case, ceased_ms: int, now_ms: int) -> None:
        """Remove a case whose condition no longer holds; a problem only when the condition is unlikely to return."""
        recurrence = case.recurrence
        closes_ms = ceased_ms
        if case.finding is not None:
            closes_ms += self._closes_after_ms
        if recurrence is not None and self._table.is_problem(case.key):
            closes_ms += recurrence.hold_ms
        if now_ms >= closes_ms:
            has_recovered = recurrence is None or recurrence.has_recovered
            self._remove_case(case, ceased_ms, OVER if has_recovered else "")
        elif case.has_ceased(now_ms):
            # Incidents treat the problem as past from now on, although its finding stays open.
            self.of_window.append(CaseChange(case))
            self._schedule_check(case, closes_ms)
        else:
            self._schedule_check(case, min(closes_ms, ceased_ms + SETTLING_MS))

    def _open_if_due(self, case: Case, now_ms: int) -> None:
        """Open the finding of a case if its condition has held for long enough, or else schedule a check."""
        # Time in which the daemon did not run does not show that the condition held.
        pause = self._cluster.time.pause
        if self._opens_after_ms and pause.ends_after(case.since_ms):
            case.since_ms = pause.observed_from_ms(case.since_ms)
            if case.recurrence is not None:
                began_ms = pause.observed_from_ms(case.recurrence.began_ms)
                case.recurrence = Recurrence(began_ms, returns=case.recurrence.returns)
        if case.recurrence is None:
            opens_ms = case.since_ms + self._opens_after_ms
        else:
            opens_ms = case.recurrence.covers_at_ms(self._opens_after_ms)
        if now_ms >= opens_ms or case.is_urgent:
            self._open_finding(case, now_ms)
        else:
            self._schedule_check(case, opens_ms)

    def _schedule_check(self, case: Case, at_ms: int) -> None:
        self._schedule.add_item(case, at_ms, item_count=len(self._table.by_key))

    def _open_finding(self, case: Case, now_ms: int) -> None:
        """Open the finding of a case, or let the case wait if too many are open."""
        if not self._has_room:
            self._table.set_state(case, CaseState.WAITING)
            self.of_window.append(CaseChange(case))
            return
        position = self._cluster.time.position
        self._table.set_state(case, CaseState.OPEN)
        case.add_evidence(position)
        finding_id = f"{self._rule}/{case.key}/{position.seq}"
        self._store_version(case, finding_id, now_ms, is_open=True)

    def _update_finding(self, case: Case, finding: Finding, now_ms: int) -> None:
        """Store a new version of a finding that no longer matches its case, as soon as the last one is old enough."""
        is_up_to_date = case.detail == finding.detail and self._is_conclusive(case) == finding.conclusive
        if is_up_to_date:
            return
        next_update_ms = case.finding_changed_ms + _UPDATE_INTERVAL_MS
        if now_ms >= next_update_ms:
            self._store_version(case, finding.id, now_ms, is_open=True)
        else:
            self._schedule_check(case, next_update_ms)

    def _remove_case(self, case: Case, last_ms: int, end: str = "") -> None:
        """Remove a case, and close its finding.

        :param last_ms: until when its condition held.
        :param end: ``OVER`` or ``REPORT_EXPIRED``; empty: there was no recovery.
        """
        ended_ms = max(last_ms, case.since_ms)
        is_problem = self._table.is_problem(case.key)
        if is_problem:
            self.of_window.append(CaseChange(case, ended_ms, end))
        if self._recurrences is not None and case.recurrence is not None:
            recurrence = case.recurrence.ended(ended_ms, has_recovered=end == OVER)
            self._recurrences[case.key] = replace(recurrence, is_reported=is_problem)
        self._table.remove(case)
        # This cancels its entry in the schedule.
        case.due_ms = None
        if case.finding is not None:
            self._store_version(case, case.finding.id, ended_ms, is_open=False)

    def _store_version(self, case: Case, finding_id: str, last_ms: int, *, is_open: bool) -> None:
        """Make a new version of the finding of a case, and store it in the case and in the store.

        :param last_ms: the value of ``Finding.last_ms``.
        """
        # For a finding that closes, ``_remove_case`` has already recorded the change.
        if is_open:
            self.of_window.append(CaseChange(case))
        case.conclusive = self._is_conclusive(case)
        case.finding_changed_ms = self._cluster.time.now_ms
        finding = Finding(
            id=finding_id,
            rule=self._rule,
            severity=self._severity,
            subject=self._cluster.subject_with_name(case.subject),
            first_ms=case.since_ms,
            last_ms=last_ms,
            open=is_open,
            conclusive=case.conclusive,
            detail=case.detail,
            positions=(*case.first, *case.last),
            change=0,  # The store numbers the changes.
            changed_ms=case.finding_changed_ms,
        )
        case.finding = self._finding_store.store_version(finding)

    def _is_conclusive(self, case: Case) -> bool:
        return case.conclusive and self._cluster.has_all_events(case.witnesses, case.witnessed_from_ms)


def _key(subject: Mapping[str, Any]) -> str:
    """Return a text such as ``node-2/shard-7``. An empty subject stands for the daemon or the whole cluster."""
    if not subject:
        return "daemon"
    return "/".join(f"{name}-{value}" for name, value in subject.items())
