"""Decides when an incident is saved, and which events with it. It uses no clock and no disk.

An incident is saved in parts, each of which is an incident file. The part ``begin`` is written when the incident opens,
and again as it grows, so that a crash loses little. It stops growing at its maximum length, or when the log no longer
has its first window. The end then gets a file of its own. So does each outage in between.
"""

from dataclasses import dataclass

from vizd.archive.catalog import BEGIN, END, OUTAGES, Entry, Span
from vizd.incidents.incident import Incident

__all__ = ["MAX_EVENTS", "LogExtent", "is_due", "is_final", "parts_to_keep", "spans_to_write"]

MAX_EVENTS = 1_000_000
"""The plan treats the log as if it kept about this many events at most, so that a file opens within seconds."""
_MARGIN_MS = 60_000
"""The time before and after an incident that is kept. Its measurements are compared with the minute before it."""
_MAX_LENGTH_MS = 600_000
"""The most time that a file of the start or of an outage covers. The file of the end starts at most half of this time
before the end.
"""
_MIN_INTERVAL_MS = 10_000
"""The time between two saves of an open incident that is young, or whose outages have changed."""
_MAX_INTERVAL_MS = 120_000
"""The longest time between two saves. Within these two limits, an incident is saved whenever its age has tripled."""
_PAUSE_FACTOR = 4
"""Periodic saves wait this many times as long as the last saves took, so that many incidents do not occupy a core."""


@dataclass(frozen=True, slots=True)
class LogExtent:
    """The time that the log covers.

    :ivar oldest_ms: the start of its oldest window.
    :ivar now_ms: the end of its newest window.
    :ivar reach_ms: for how long it keeps a window, at least.
    """

    oldest_ms: int
    now_ms: int
    reach_ms: int

    @property
    def margin_ms(self) -> int:
        """The time before and after an incident that is kept. A short log must leave room for the incident itself."""
        return min(_MARGIN_MS, self.reach_ms // 4)

    @property
    def max_length_ms(self) -> int:
        """The maximum length of a file. Half of it, which the file of the end reaches back, must fit into the log."""
        return min(_MAX_LENGTH_MS, 2 * self.reach_ms)


def _ended_ms(incident: Incident) -> int | None:
    """Return when the problems ended; the incident stays open for some time after this."""
    return incident.to_ms or incident.headline.ended_ms


def is_due(incident: Incident, entry: Entry, log: LogExtent, last_work: Span) -> bool:
    """Return whether an incident has to be saved again.

    :param last_work: from when to when the archive last saved incidents.
    """
    if entry.incident.open != incident.open:
        return True
    ended_ms = _ended_ms(incident)
    # The margin after its end has become complete since the last save.
    if ended_ms and entry.saved_ms < ended_ms + log.margin_ms <= log.now_ms:
        return True
    pause_ms = _PAUSE_FACTOR * (last_work.to_ms - last_work.from_ms)
    if log.now_ms - last_work.to_ms < pause_ms:
        return False
    return log.now_ms - entry.saved_ms >= _interval_ms(incident, entry, log)


def _interval_ms(incident: Incident, entry: Entry, log: LogExtent) -> int:
    """Return the time from the last save of an incident to the next one."""
    if incident.impact.outages != entry.incident.impact.outages:
        interval_ms = _MIN_INTERVAL_MS
    else:
        age_ms = entry.saved_ms - incident.from_ms
        interval_ms = min(max(2 * age_ms, _MIN_INTERVAL_MS), _MAX_INTERVAL_MS)
    # A short log must not lose the events between two saves.
    return min(interval_ms, log.reach_ms // 4)


def is_final(incident: Incident, log: LogExtent) -> bool:
    """Return whether an incident that is saved now does not have to be saved again."""
    if incident.open:
        return False
    has_whole_margin = (incident.to_ms or 0) + log.margin_ms <= log.now_ms
    return has_whole_margin or bool(incident.part_of)


def spans_to_write(incident: Incident, entry: Entry, log: LogExtent, *, is_stopping: bool = False) -> dict[str, Span]:
    """Return the files to write now, by part. They replace those of the entry.

    :param is_stopping: the daemon stops, so an open incident gets a file of the end that reaches the present.
    """
    # The events of a merged incident are saved with the incident that contains it.
    if incident.part_of:
        return {}
    # No file of the incident goes beyond these times.
    from_ms = incident.from_ms - log.margin_ms
    to_ms = min(log.now_ms, incident.last_ms(log.margin_ms) or log.now_ms)

    spans = _span_of_begin(Span(from_ms, to_ms), entry.parts.get(BEGIN), log)
    for outage in incident.impact.outages:
        spans |= _span_of_outage(outage, entry.parts | spans, log, until_ms=to_ms)

    # The end needs a file of its own unless the first file reaches it.
    begin = (entry.parts | spans).get(BEGIN)
    is_complete = begin is not None and begin.to_ms >= to_ms
    ended_ms = _ended_ms(incident)
    last_ms = ended_ms or log.now_ms
    has_end_to_save = (bool(ended_ms) or is_stopping) and log.oldest_ms < last_ms
    if has_end_to_save and not is_complete:
        end_from_ms = max(from_ms, last_ms - log.max_length_ms // 2, log.oldest_ms)
        spans[END] = Span(end_from_ms, to_ms)
    return spans


def _span_of_begin(whole: Span, saved: Span | None, log: LogExtent) -> dict[str, Span]:
    """Return the file that has to be written for the start of an incident, by its part; nothing if none has to.

    :param whole: the incident with its margins.
    :param saved: the file that exists.
    """
    wanted = Span(max(whole.from_ms, log.oldest_ms), min(whole.to_ms, whole.from_ms + log.max_length_ms))
    if wanted.from_ms >= wanted.to_ms:
        return {}
    if saved is not None:
        would_lose_windows = log.oldest_ms > max(whole.from_ms, saved.from_ms)
        if would_lose_windows or wanted.to_ms <= saved.to_ms:
            return {}
    return {BEGIN: wanted}


def _span_of_outage(
    outage: tuple[int, int | None], parts: dict[str, Span], log: LogExtent, until_ms: int
) -> dict[str, Span]:
    """Return the file that has to be written for an outage, by its part; nothing if none has to.

    The last file that contains the start of the outage is extended if possible. If it covers too little of the outage,
    or there is no such file, the outage gets a new one.

    :param outage: its start and its end; ``None`` while it lasts.
    :param parts: the files that exist or are about to be written.
    :param until_ms: no file of the incident goes beyond this time.
    """
    started_ms, ended_ms = outage
    if not log.oldest_ms <= started_ms < until_ms:
        return {}
    to_ms = until_ms
    if ended_ms is not None:
        to_ms = min(to_ms, ended_ms + log.margin_ms)
    # A file need only cover the outage up to this time. Otherwise a long outage at the start would be saved twice.
    enough_ms = min(to_ms, started_ms + log.max_length_ms // 4)

    # The file of the end does not count: it is replaced if the problems return.
    parts_with_start = [part for part in (BEGIN, *OUTAGES) if part in parts and parts[part].contains(started_ms)]
    if parts_with_start:
        part = parts_with_start[-1]
        span = parts[part]
        grown = Span(span.from_ms, min(to_ms, span.from_ms + log.max_length_ms))
        # Only ``_span_of_begin`` extends the file of the start.
        can_grow = part != BEGIN and log.oldest_ms <= span.from_ms and span.to_ms < grown.to_ms
        if can_grow and enough_ms <= grown.to_ms:
            return {part: grown}
        if enough_ms <= span.to_ms:
            return {}

    unused_parts = [part for part in OUTAGES if part not in parts]
    if not unused_parts:
        return {}
    from_ms = max(started_ms - log.margin_ms, log.oldest_ms)
    return {unused_parts[0]: Span(from_ms, min(to_ms, from_ms + log.max_length_ms))}


def parts_to_keep(incident: Incident, entry: Entry) -> dict[str, Span]:
    """Return the parts that an entry still needs: none after a merge, and no ``END`` that ``BEGIN`` has reached."""
    if incident.part_of:
        return {}
    parts = dict(entry.parts)
    if BEGIN in parts and END in parts and parts[END].to_ms <= parts[BEGIN].to_ms:
        del parts[END]
    return parts
