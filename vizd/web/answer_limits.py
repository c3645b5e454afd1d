"""Makes the fields of ``vizd.messages.limits``, with which an answer from the folds says what it does not know."""

import heapq
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from vizd.diagnosis.availability.fold import MAX_STEP_MS, Availability
from vizd.diagnosis.availability.unrecorded import unrecorded_times
from vizd.diagnosis.incidents.present import Present
from vizd.events.selection import IdSelection
from vizd.messages.limits import Unrecorded
from vizd.messages.websocket import Loss
from vizd.state.coverage import Coverage
from vizd.stream.history import log_from_ms
from vizd.web.stream_parts import StreamParts

__all__ = ["AnswerLimits", "TimeRange", "incomplete_fields"]

TimeRange = tuple[int | None, int | None]
"""A start and an end; ``None`` leaves it open."""


def incomplete_fields(from_ms: int, complete_from_ms: int) -> dict[str, Any]:
    """Return the fields of an answer from ``from_ms`` on that say that a limit has removed a part of it, or none."""
    if from_ms >= complete_from_ms:
        return {}
    return {"truncated": True, "complete_from_ms": complete_from_ms}


@dataclass(frozen=True, slots=True)
class AnswerLimits:
    """Knows when the daemon was not running, has lost events, or stores nothing.

    :ivar file_times: when the daemon of an opened file has stored windows. A file has no record of availability.
    """

    stream: StreamParts
    present: Present
    coverage: Coverage
    availability: Availability
    file_times: Sequence[tuple[int, int]]

    def at_field(self, requested_ms: int | None) -> dict[str, Any]:
        """Return the field ``at_ms`` of an answer from the folds about a requested time; without one, no field."""
        if requested_ms is None:
            return {}
        known_until_ms = self.stream.log.head.end_ms or self.stream.now_ms()
        return {"at_ms": min(requested_ms, known_until_ms)}

    def stale_field(self) -> dict[str, Any]:
        """Return the field ``stale`` of an answer while the log stores no new events, or else no field."""
        if self.present.stale is None:
            return {}
        return {"stale": self.present.stale}

    def missing_fields(self, from_ms: int | None, to_ms: int | None, nodes: IdSelection) -> dict[str, Any]:
        """Return the fields ``lost``, ``truncated`` and ``unrecorded`` of a history, if they apply."""
        now_ms = self.stream.now_ms()
        # The time before the log is a gap of the history.
        from_ms = max(from_ms or 0, log_from_ms(self.stream.log, now_ms))
        to_ms = now_ms if to_ms is None else to_ms
        if from_ms >= to_ms:
            return {}
        lost = [
            Loss(node=node, events=total.events, from_ms=total.from_ms, to_ms=total.to_ms)
            for node, total in sorted(self.coverage.losses(from_ms, to_ms).items())
            if nodes.passes([node])
        ]
        fields: dict[str, Any] = {"lost": lost} if lost else {}
        if self.coverage.is_truncated_since(from_ms):
            fields["truncated"] = True
        return fields | self._unrecorded_field(from_ms, to_ms)

    def unknown_time_fields(self, described: TimeRange | None, requested: TimeRange = (None, None)) -> dict[str, Any]:
        """Return the field ``outside`` of an answer from the folds, or else ``unrecorded``, if it applies.

        :param described: the time that the answer is about; ``None``: only the present.
        :param requested: ``from`` and ``to`` of the request.
        """
        outside_field = self.stream.outside_field(*requested)
        if outside_field or described is None:
            return outside_field
        return self._unrecorded_field(*described)

    def _unrecorded_field(self, from_ms: int | None, to_ms: int | None) -> dict[str, Any]:
        """Return the field ``unrecorded`` of an answer that is made from the log, or no field if it would be empty."""
        times = self.unrecorded(from_ms, to_ms)
        return {"unrecorded": times} if times else {}

    def unrecorded(
        self, from_ms: int | None, to_ms: int | None, archived: Iterable[tuple[int, int]] = ()
    ) -> list[Unrecorded]:
        """Return the times without a record that overlap a range.

        :param from_ms: ``None`` or 0 asks for whatever the daemon has, so the time before that is not missing.
        :param to_ms: ``None``: now.
        :param archived: the times for which the archive answers, in order.
        """
        now_ms = self.stream.now_ms()
        oldest_ms = log_from_ms(self.stream.log, now_ms)
        newest_ms = self.stream.log.head.end_ms or oldest_ms
        to_ms = now_ms if to_ms is None else to_ms
        # A log of an hour begins up to a window later than an hour ago. That is no reason for a warning.
        was_trimmed = self.stream.log.oldest.end_ms is not None
        if from_ms and was_trimmed and oldest_ms - MAX_STEP_MS <= from_ms < oldest_ms < to_ms:
            from_ms = oldest_ms
        of_folds = ((period.from_ms, period.to_ms) for period in self.availability.record.periods)
        ends_of_log = [(oldest_ms, oldest_ms), (newest_ms, newest_ms)]
        recorded = heapq.merge(of_folds, self.file_times, ends_of_log, archived)
        times = unrecorded_times(recorded, from_ms or 0, to_ms)
        return times if from_ms else [time for time in times if time["from_ms"]]
