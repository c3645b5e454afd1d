"""What the nodes of a simulated cluster report about each other. Each node has its own view.

In the SWIM protocol, an *observer* probes another node, the *subject*. Without an answer it *suspects* the subject, and
some seconds later *confirms* it as dead. It can't tell a dead node from one that is frozen or beyond a partition.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from itertools import islice

from vizd.sim.model.context import SimulationContext
from vizd.wire.vizd_pb2 import (
    SWIM_KIND_ALIVE,
    SWIM_KIND_CONFIRM,
    SWIM_KIND_LEAVE,
    SWIM_KIND_SUSPECT,
    SwimEvt,
    SwimKind,
    VizEvent,
)

__all__ = ["Swim"]

_MAX_OBSERVERS = 8
"""The most nodes that report the same node, so that the reports of a large cluster do not exceed its rate."""
_FIRST_PROBE_MS = 500
"""The shortest time until an observer suspects a missing node."""
_LAST_PROBE_MS = 4_500
"""The longest such time."""
_CONFIRM_MS = (4_500, 5_500)
"""The range of the time from a suspicion to its confirmation."""
_ALIVE_MS = (10, 400)
"""The range of the time until an observer notices that a node is back."""


class Swim:
    """Reports changes of who reaches whom, with the delays of real nodes.

    :ivar gives_up: as in NoriKV, an observer reports nothing more about a subject that it has confirmed.
    :ivar has_seeds: a new process knows all nodes from its configuration, and so reports those that are missing.
    """

    def __init__(
        self,
        context: SimulationContext,
        nodes: Sequence[int],
        *,
        sends_probes: Callable[[int], bool],
        reaches: Callable[[int, int], bool],
    ) -> None:
        """
        :param sends_probes: returns whether a node probes at present. One that is down, frozen or cut off does not.
        :param reaches: returns whether an observer gets answers from a subject.
        """
        self.gives_up = False
        self.has_seeds = False
        self._context = context
        self._nodes = nodes
        self._sends_probes = sends_probes
        self._reaches = reaches
        self._missed: dict[int, dict[int, int | None]] = {}
        """For each subject, the observers that miss it, each with the time at which it will confirm the death.

        The time is ``None`` if the observer has nothing more to report until the subject is back.
        """

    def probe(self, subjects: Iterable[int]) -> None:
        """Let the others notice a change: these nodes may be missing, and the missed ones may be back."""
        rng = self._context.rng
        shuffled_nodes = rng.sample(self._nodes, len(self._nodes))
        # The order of a set must not decide the order of the random numbers.
        for subject in sorted({*subjects, *self._missed}):
            for observer in self._choose_observers(subject, shuffled_nodes):
                if self._reaches(observer, subject):
                    delay_ms = rng.uniform(*_ALIVE_MS)
                else:
                    # With the third power, half of the nodes notice it within a second.
                    delay_ms = _FIRST_PROBE_MS + (_LAST_PROBE_MS - _FIRST_PROBE_MS) * rng.random() ** 3
                self._context.scheduler.after(delay_ms, partial(self._update_view, observer, subject))

    def join(self, node: int) -> None:
        """Start a new process of ``node``. It reports nothing about other nodes until it has reached them."""
        self._report(node, node, SWIM_KIND_ALIVE)
        for subject in self._nodes:
            self._forget(node, subject)
            # A node that is already missing is neither suspected nor confirmed, but reported as alive when it is back.
            if self._probes_in_vain(node, subject) and not self.has_seeds:
                self._missed.setdefault(subject, {})[node] = None

    def leave(self, node: int, observers: Collection[int]) -> None:
        """Report that ``node`` leaves. The ``observers`` receive its message, and do not suspect it."""
        self._report(node, node, SWIM_KIND_LEAVE)
        for observer in islice(observers, _MAX_OBSERVERS):
            self._missed.setdefault(node, {})[observer] = None
            self._report(observer, node, SWIM_KIND_LEAVE)

    def report_all_alive(self) -> None:
        """Let each node report itself as alive."""
        for node in self._nodes:
            self._report(node, node, SWIM_KIND_ALIVE)

    def _probes_in_vain(self, observer: int, subject: int) -> bool:
        return self._sends_probes(observer) and not self._reaches(observer, subject)

    def _choose_observers(self, subject: int, candidates: Sequence[int]) -> list[int]:
        """Return the nodes that miss ``subject`` already, and the first ``candidates`` that can't reach it either."""
        missed = self._missed.get(subject, {})
        observers = list(missed)
        for candidate in candidates:
            if len(observers) >= _MAX_OBSERVERS:
                break
            if candidate not in missed and self._probes_in_vain(candidate, subject):
                observers.append(candidate)
        return observers

    def _update_view(self, observer: int, subject: int) -> None:
        """Let ``observer`` probe ``subject``, and report it if its view changes."""
        if not self._sends_probes(observer):
            return
        missed = self._missed.get(subject, {})
        if self.gives_up and observer in missed and missed[observer] is None:
            return
        if self._reaches(observer, subject):
            if observer in missed:
                self._forget(observer, subject)
                self._report(observer, subject, SWIM_KIND_ALIVE)
        elif observer in missed:
            self._confirm_if_due(observer, subject)
        elif len(missed) < _MAX_OBSERVERS:
            self._suspect(observer, subject)

    def _suspect(self, observer: int, subject: int) -> None:
        scheduler = self._context.scheduler
        delay_ms = round(self._context.rng.uniform(*_CONFIRM_MS))
        self._missed.setdefault(subject, {})[observer] = scheduler.now_ms + delay_ms
        self._report(observer, subject, SWIM_KIND_SUSPECT)
        scheduler.after(delay_ms, partial(self._update_view, observer, subject))

    def _confirm_if_due(self, observer: int, subject: int) -> None:
        due_ms = self._missed[subject][observer]
        if due_ms is not None and due_ms <= self._context.scheduler.now_ms:
            self._missed[subject][observer] = None
            self._report(observer, subject, SWIM_KIND_CONFIRM)

    def _forget(self, observer: int, subject: int) -> None:
        if subject in self._missed:
            self._missed[subject].pop(observer, None)
            if not self._missed[subject]:
                del self._missed[subject]

    def _report(self, node: int, subject: int, kind: SwimKind) -> None:
        self._context.report(node, VizEvent(swim=SwimEvt(node=subject, kind=kind)))
