"""What ``incidents --follow`` and ``findings --follow`` have printed, and what they have missed without a connection.

A *problem* is an incident or a finding. A new connection sends only the open ones, so the others are requested.

An id is unique only within one log, and the start of a problem can be backdated. So two versions are of the same
problem if they have the same id, and the later one starts no later than the earlier one was seen.
"""

import time
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from vizd.cli.output import Output
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.messages import Connected, Disconnected
from vizd.messages.limits import MayBeUnrecorded

__all__ = ["FollowedProblems", "Problem"]


class Problem[Fields: Mapping[str, object]](NamedTuple):
    """A version of an incident or a finding.

    :ivar id: the id that it has or had in its log.
    :ivar to_ms: ``None`` while it is open.
    :ivar fields: as the daemon has sent them.
    """

    id: str
    from_ms: int
    to_ms: int | None
    fields: Fields

    @property
    def is_archived(self) -> bool:
        return bool(self.fields.get("archived"))


class _Open[Fields: Mapping[str, object]](NamedTuple):
    """The last version of an open problem, and the daemon's time when its first version arrived."""

    problem: Problem[Fields]
    seen_ms: int

    def is_same(self, other: Problem[Fields]) -> bool:
        is_of_earlier_log = other.is_archived and (other.to_ms or 0) < self.problem.from_ms
        is_of_later_log = other.from_ms > self.seen_ms
        return other.id == self.problem.id and not (is_of_earlier_log or is_of_later_log)


class FollowedProblems[Fields: Mapping[str, object]](ABC):
    """Gives each problem a last line, and prints none that had ended before the command began to follow.

    :cvar NOUN: what a warning calls the problems.
    :cvar MAX_KEPT: bounds the memory for open problems, and that for ended ones. A daemon lists fewer.
    """

    NOUN: str
    MAX_KEPT = 50_000

    def __init__(self, output: Output, api: Api) -> None:
        self._output = output
        self._api = api
        self._started_s = time.monotonic()
        self._since_ms: int | None = None
        """Problems that have ended earlier are not news; ``None`` before the first connection."""
        self._lost_ms: int | None = None
        """Since when problems may have been missed; ``None`` if none are."""
        self._open: dict[str, _Open[Fields]] = {}
        self._printed_ends_ms: dict[str, int] = {}
        self._final_ids: set[str] = set()
        """What the log had as ended after this connection began. The stream can still bring older versions of it."""

    @abstractmethod
    def print_version(self, problem: Problem[Fields], previous: Problem[Fields] | None) -> None:
        """Print what is new in a version. ``previous`` is the one before it, if that was printed."""

    @abstractmethod
    def print_unknown_end(self, problem: Problem[Fields], seen_ms: int) -> None:
        """Print that the daemon no longer has a problem, which was still open at ``seen_ms``."""

    @abstractmethod
    async def request_problems(
        self, from_ms: int, open_ids: Iterable[str]
    ) -> tuple[list[Problem[Fields]], MayBeUnrecorded]:
        """Return the problems since a time and those with these ids, and an answer with the field ``unrecorded``.

        :raises DaemonError: a request has failed.
        """

    def receive(self, problem: Problem[Fields]) -> None:
        """Print a version from the stream."""
        if problem.id in self._final_ids:
            return
        known = self._open.get(problem.id)
        # Only if the request after a restart has failed.
        if known is not None and not known.is_same(problem):
            self._give_up(known)
        self._print(problem)

    def disconnected(self, message: Disconnected) -> None:
        """Report a lost connection."""
        if self._lost_ms is None:
            self._lost_ms = self._output.clock.now_ms()
        self._output.print_disconnected(message)

    async def connected(self, message: Connected) -> None:
        """After a lost connection, print what has ended meanwhile. Warn if the request fails."""
        self._output.clock.set_from(message)
        self._final_ids.clear()
        if self._since_ms is None:
            self._since_ms = self._output.clock.now_ms()
            if self._lost_ms is None:
                return
            # An earlier connection has ended before its first message, which has the daemon's time.
            self._since_ms -= round((time.monotonic() - self._started_s) * 1_000)
            self._lost_ms = self._since_ms
        from_ms = min([self._since_ms, *(known.problem.from_ms for known in self._open.values())])
        try:
            problems, answer = await self.request_problems(from_ms, list(self._open))
        except DaemonError as error:
            # The stream may still work, so the command continues.
            self._output.print_warning(f"{self.NOUN} may have ended while there was no connection: {error}")
            return
        self._print_missed(problems, self._since_ms)
        missed_periods = [period for period in answer.get("unrecorded", ()) if period["to_ms"] > (self._lost_ms or 0)]
        self._output.warn_if_unrecorded({"unrecorded": missed_periods})
        self._lost_ms = None

    def _print_missed(self, problems: list[Problem[Fields]], since_ms: int) -> None:
        remaining_ids = {problem.id for problem in problems if self._is_open(problem)}
        for known in list(self._open.values()):
            if known.problem.id not in remaining_ids:
                self._give_up(known)
        ended = [(problem.to_ms, problem) for problem in problems if problem.to_ms is not None]
        for to_ms, problem in sorted(ended, key=lambda item: item[0]):
            is_printed = problem.from_ms <= self._printed_ends_ms.get(problem.id, -1)
            if self._is_open(problem) or (to_ms >= since_ms and not is_printed):
                self._print(problem)
                # The id of an archived one can be in use again.
                if not problem.is_archived:
                    self._final_ids.add(problem.id)

    def _is_open(self, problem: Problem[Fields]) -> bool:
        """Return whether the last printed version of this problem was open."""
        known = self._open.get(problem.id)
        return known is not None and known.is_same(problem)

    def _give_up(self, known: _Open[Fields]) -> None:
        del self._open[known.problem.id]
        self.print_unknown_end(known.problem, max(known.seen_ms, self._lost_ms or 0))

    def _print(self, problem: Problem[Fields]) -> None:
        known = self._open.pop(problem.id) if self._is_open(problem) else None
        if problem.to_ms is None:
            seen_ms = known.seen_ms if known else max(problem.from_ms, self._output.clock.now_ms())
            self._open[problem.id] = _Open(problem, seen_ms)
        else:
            self._printed_ends_ms[problem.id] = max(problem.from_ms, problem.to_ms)
        self._forget_oldest()
        self.print_version(problem, known.problem if known else None)

    def _forget_oldest(self) -> None:
        if len(self._open) > self.MAX_KEPT:
            del self._open[next(iter(self._open))]
        if len(self._printed_ends_ms) > self.MAX_KEPT:
            end_ms = self._printed_ends_ms.pop(next(iter(self._printed_ends_ms)))
            self._since_ms = max(self._since_ms or 0, end_ms + 1)
