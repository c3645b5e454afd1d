"""Which processes of the nodes have run in a time range, and which of them have crashed.

The end of a stream is no crash, because the same process may reconnect. And a crash need not leave a gap: a supervisor
can connect the next process before the old stream ends. So the marks of the windows are followed by process. They also
say exactly which nodes have sent events, whereas the coverage counts these in slots of 10 s.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from operator import attrgetter
from typing import NamedTuple

from vizd.diagnosis.verdicts.event import NEVER_MS
from vizd.diagnosis.verdicts.status import DEAD, LEFT, NEVER_OPENED, TALKING, NodeStatus
from vizd.diagnosis.verdicts.status_history import StatusHistory
from vizd.eventlog.marks import CLOSED, PublisherId, PublisherMark
from vizd.events.simulations import is_simulated

__all__ = ["RECONNECTING_MS", "Crash", "Processes"]

RECONNECTING_MS = 5_000
"""A process that has closed its stream, and still runs, connects again within this time."""


class Crash(NamedTuple):
    """A process has ended without a leave.

    :ivar at_ms: when its stream has ended.
    :ivar replaced_ms: when the next process of its node has connected; ``None``: none has.
    """

    at_ms: int
    node: int
    name: str
    replaced_ms: int | None


@dataclass(slots=True)
class _Process:
    """
    :ivar started_ms: when it has connected for the first time; ``None`` if it had published before the range.
    :ivar stream_end: why its stream has ended, as ``PublisherMark.end``; ``None`` while it is open.
    :ivar ended_ms: when that was.
    :ivar replaced_ms: when a later process has taken its number.
    """

    publisher: PublisherId
    started_ms: int | None
    stream_end: str | None = None
    ended_ms: int = 0
    replaced_ms: int | None = None


class Processes:
    """Collects the marks and the statuses of the nodes, from the start of a range until some time after its end.

    :ivar senders: the nodes that have sent events in the range.
    :ivar refused: the nodes for whose number a further process was refused in the range.
    :ivar message_ms: the start of the last window with a message of each node. A watcher's messages do not count.
    :ivar statuses: those of each node, in order. The first is from the start of the range, or later.
    :ivar is_truncated: there were more than ``MAX_PROCESSES``, and the further ones are ignored.
    :cvar MAX_PROCESSES: a restart in each second of three hours. So many crashes are about 3 MB of JSON.
    """

    MAX_PROCESSES = 10_000

    def __init__(self, from_ms: int, to_ms: int) -> None:
        self.senders: set[int] = set()
        self.refused: set[int] = set()
        self.message_ms: dict[int, int] = {}
        self.statuses: dict[int, list[NodeStatus]] = defaultdict(list)
        self.is_truncated = False
        self._from_ms = from_ms
        self._to_ms = to_ms
        self._by_node: dict[int, dict[PublisherId, _Process]] = defaultdict(dict)
        """The processes of each node, in the order in which they got its number."""
        self._count = 0
        self._read_until_ms = 0
        """The end of the last window."""
        self._statuses_until_ms: int | None = None

    def add_marks(self, start_ms: int, end_ms: int, marks: Iterable[PublisherMark]) -> None:
        """Process the marks of the next window."""
        self._read_until_ms = end_ms
        is_in_range = start_ms < self._to_ms
        for mark in marks:
            publisher = mark.publisher
            if not mark.is_of_node:
                continue
            if mark.refused and is_in_range:
                self.refused.add(publisher.node)
            if not mark.is_of_stream:
                continue
            if mark.events and is_in_range:
                self.senders.add(publisher.node)
            if mark.connected is not False and not publisher.is_of_watcher:
                self.message_ms[publisher.node] = start_ms
            self._follow(mark, end_ms)

    def _follow(self, mark: PublisherMark, at_ms: int) -> None:
        processes = self._by_node[mark.publisher.node]
        # If several daemons write to one log, the marks of an older process can arrive late. So only a connect counts.
        if mark.connected or not processes:
            self._give_number(processes, mark, at_ms)
        process = processes.get(mark.publisher)
        if process is None or process.replaced_ms is not None:
            return
        if mark.connected is not False:
            process.stream_end = None
        elif process.stream_end is None:
            process.stream_end, process.ended_ms = mark.end, at_ms
        elif mark.end == CLOSED:
            # A watcher can find the port of a node closed after the node has fallen silent.
            process.stream_end = CLOSED

    def _give_number(self, processes: dict[PublisherId, _Process], mark: PublisherMark, at_ms: int) -> None:
        """Make the process of a mark the newest of its node."""
        publisher = mark.publisher
        if publisher in processes:
            # It has not ended, so the processes in between had only taken its number.
            while next(reversed(processes)) != publisher:
                processes.popitem()
            processes[publisher].replaced_ms = None
            return
        if self._count >= self.MAX_PROCESSES:
            self.is_truncated = True
            return
        previous = next(reversed(processes.values()), None)
        if previous is not None and _is_restart(previous, publisher):
            previous.replaced_ms = at_ms
            previous.ended_ms = at_ms if previous.stream_end is None else previous.ended_ms
        elif previous is not None:
            processes.popitem()
        is_new = mark.connected and mark.last_seq == 0
        processes[publisher] = _Process(publisher, started_ms=at_ms if is_new else None)
        self._count += 1

    def read_statuses(self, history: StatusHistory) -> Iterator[None]:
        """Add the statuses up to the last window, in steps of some milliseconds. Call it after ``add_marks``."""
        from_ms = self._statuses_until_ms or self._from_ms
        to_ms = self._statuses_until_ms = max(from_ms, self._read_until_ms)
        for part in history.between(from_ms, to_ms, around_ms=to_ms):
            for status in part:
                if isinstance(status, NodeStatus) and self.statuses[status.node][-1:] != [status]:
                    self.statuses[status.node].append(status)
            yield

    def restarted_nodes(self) -> set[int]:
        """Return the nodes whose process has started in the range, and was not their first."""
        restarted = set()
        for node, processes in self._by_node.items():
            first = next(iter(processes.values()), None)
            if first is None:
                continue
            earlier = [status for status in self.statuses[node] if status.changed_ms <= self._from_ms]
            has_ended_before = any(status.stream not in (TALKING, NEVER_OPENED) for status in earlier)
            restarted_ms = (first.started_ms if has_ended_before else None) or first.replaced_ms
            if restarted_ms is not None and restarted_ms <= self._to_ms:
                restarted.add(node)
        return restarted

    def crashes(self, *, have_all_ended: bool = False) -> list[Crash]:
        """Return the crashes in the range, the oldest first.

        :param have_all_ended: the whole cluster was shut down after the range, so no closed stream will be continued.
        """
        crashes = []
        for node, processes in self._by_node.items():
            for process in processes.values():
                is_in_range = 0 < process.ended_ms <= self._to_ms
                if is_in_range and self._has_crashed(process, have_all_ended=have_all_ended):
                    crashes.append(Crash(process.ended_ms, node, process.publisher.name, process.replaced_ms))
        return sorted(crashes, key=attrgetter("at_ms", "node"))

    def _has_crashed(self, process: _Process, *, have_all_ended: bool) -> bool:
        verdicts = self._last_verdicts(process)
        if LEFT in verdicts:
            return False
        if process.replaced_ms is not None:
            return True
        has_stayed_away = have_all_ended or self._read_until_ms - process.ended_ms >= RECONNECTING_MS
        return process.stream_end == CLOSED and (has_stayed_away or DEAD in verdicts)

    def _last_verdicts(self, process: _Process) -> set[str]:
        """Return the verdicts from just before the end of a process. Other nodes may report its leave only later."""
        statuses = self.statuses[process.publisher.node]
        changed_ms = attrgetter("changed_ms")
        first = max(0, bisect_right(statuses, process.ended_ms - 1, key=changed_ms) - 1)
        end = bisect_right(statuses, (process.replaced_ms or NEVER_MS) - 1, key=changed_ms)
        return {status.verdict for status in statuses[first:end]}


def _is_restart(previous: _Process, publisher: PublisherId) -> bool:
    """Return whether a new publisher of a node shows that the previous process has ended."""
    before = previous.publisher
    # A node that starts to publish takes over from its watcher without a restart, unless its port was closed.
    takes_over = before.is_of_watcher and not publisher.is_of_watcher and previous.stream_end != CLOSED
    ends_simulation = is_simulated(before.incarnation) and publisher.is_real_node
    return not (takes_over or ends_simulation)
