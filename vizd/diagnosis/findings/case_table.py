"""Holds the cases of one rule, and the state of each.

Cases change in place, while a keyframe copies them over several turns. ``CopiedDict`` saves the old content of a case
for that copy when the case is looked up by its key, so a case that was reached in another way must not change. The
indexes of this table therefore have only keys, and each case that it returns has been looked up.
"""

from collections.abc import Iterable
from enum import Enum, auto

from vizd.diagnosis.findings.case import Case
from vizd.state.snapshots import CopiedDict

__all__ = ["CaseState", "CaseTable"]


class CaseState(Enum):
    """How far a case has come. A waiting or open case is a *problem*.

    :cvar PENDING: the condition has not held long enough yet.
    :cvar WAITING: it has, but the rule has too many open findings.
    :cvar OPEN: the case has a finding.
    """

    PENDING = auto()
    WAITING = auto()
    OPEN = auto()


class CaseTable:
    """The cases of one rule. Each has one ``CaseState``, and can also be paused.

    :ivar by_key: all cases, for keyframes and for callers that only read.
    """

    def __init__(self) -> None:
        self.by_key: CopiedDict[str, Case] = CopiedDict(tuple[str, Case])
        self._keys_by_state: dict[CaseState, dict[str, None]] = {CaseState.WAITING: {}, CaseState.OPEN: {}}
        """The keys of the problems, in the order in which they have reached their state."""
        self._waiting_keys = self._keys_by_state[CaseState.WAITING]
        self._paused_keys: set[str] = set()

    def get(self, key: str) -> Case | None:
        """Return a case, which may be changed."""
        case: Case | None = self.by_key.get(key)
        return case

    def about_node(self, node: int) -> list[Case]:
        """Return the cases about a node and its engines."""
        keys = [key for key, case in self.by_key.items() if case.subject.get("node") == node]
        return [self.by_key[key] for key in keys]

    def add(self, case: Case) -> None:
        """Add a pending case."""
        self.by_key[case.key] = case

    def remove(self, case: Case) -> None:
        """Remove a case, whatever its state."""
        self.set_state(case, CaseState.PENDING)
        self._paused_keys.discard(case.key)
        del self.by_key[case.key]

    def state_of(self, key: str) -> CaseState:
        """Return the state of a case. One that does not exist counts as pending."""
        for state, keys in self._keys_by_state.items():
            if key in keys:
                return state
        return CaseState.PENDING

    def is_problem(self, key: str) -> bool:
        """Return whether a case has an open finding, or waits for one."""
        return self.state_of(key) is not CaseState.PENDING

    def set_state(self, case: Case, state: CaseState) -> None:
        """Make a case the newest one in a state."""
        for keys in self._keys_by_state.values():
            keys.pop(case.key, None)
        if state is not CaseState.PENDING:
            self._keys_by_state[state][case.key] = None

    def count(self, state: CaseState) -> int:
        """Return the number of the waiting, or of the open cases."""
        return len(self._keys_by_state[state])

    def in_state(self, state: CaseState) -> list[Case]:
        """Return the waiting, or the open cases. The one that has been in this state longest is first."""
        return [self.by_key[key] for key in self._keys_by_state[state]]

    def keys_in(self, state: CaseState) -> list[str]:
        """As ``in_state``, but only the keys."""
        return list(self._keys_by_state[state])

    def longest_waiting(self) -> Case | None:
        """Return the case that gets the next finding."""
        return next((self.by_key[key] for key in self._waiting_keys), None)

    def set_paused(self, case: Case, *, is_paused: bool) -> None:
        """Pause a case, or let it continue."""
        case.is_paused = is_paused
        if is_paused:
            self._paused_keys.add(case.key)
        else:
            self._paused_keys.discard(case.key)

    @property
    def has_paused(self) -> bool:
        """Whether any case is paused."""
        return bool(self._paused_keys)

    @property
    def has_held_cases(self) -> bool:
        """Whether any case waits or is paused. Such a case can go on without a report of its rule."""
        return bool(self._waiting_keys or self._paused_keys)

    def paused(self) -> list[Case]:
        """Return the paused cases, in the order of their keys."""
        return [self.by_key[key] for key in sorted(self._paused_keys)]

    def restore(self, cases: Iterable[tuple[str, Case]], open_keys: Iterable[str], waiting_keys: Iterable[str]) -> None:
        """Fill an empty table from a keyframe.

        :raises LookupError: a key belongs to none of the cases.
        """
        self.by_key.update(cases)
        for state, keys in ((CaseState.OPEN, open_keys), (CaseState.WAITING, waiting_keys)):
            for key in keys:
                self.set_state(self.by_key[key], state)
        self._paused_keys = {key for key, case in self.by_key.items() if case.is_paused}
