"""Decides when an incident is saved, and which events with it. It uses no clock and no disk.

An incident is saved in parts, each of which is an incident file. The part ``begin`` is written when the incident opens,
and again as it grows, so that a crash loses little. It stops growing at its maximum length, or when the log no longer
has its first window. The end then gets a file of its own. So do the start and the end of each outage in between.
"""

from dataclasses import dataclass

from vizd.diagnosis.archive.catalog import BEGIN, END, OUTAGES, Entry, FileSpan
from vizd.diagnosis.incidents.incident import Incident

__all__ = ["MAX_EVENTS", "LogExtent", "is_due", "is_final", "parts_to_keep", "spans_to_write"]

MAX_EVENTS = 1_000_000
"""The plan treats the log as if it kept about this many events at most, so that a file opens within seconds."""
_MARGIN_MS = 60_000
"""The time before and after an incident that is kept. Its measurements are compared with the minute before it."""
_MAX_LENGTH_MS = 600_000
"""The most time that a file of the start or of an outage covers. The file of the end starts at most half of this time
before the end.
"""
_END_GROWS_MS = 90_000
"""The file of the end grows for less than this time. If possible, it starts at a window that the log keeps as long."""
_MIN_INTERVAL_MS = 10_000
"""The time between two saves of an open incident that is young, or whose outages or actions have changed."""
_MAX_INTERVAL_MS = 120_000
"""The longest time between two saves. Within these two limits, an incident is saved whenever its age has tripled."""
_PAUSE_FACTOR = 4
"""Periodic saves wait this many times as long as the last saves took, so that many incidents do not occupy a core."""


@dataclass(frozen=True, slots=True)
class LogExtent:
    """The time that the log covers.

    :ivar oldest_ms: from this time on, it has all that a file needs.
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


def is_due(incident: Incident, entry: Entry, log: LogExtent, last_work: FileSpan) -> bool:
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
    saved = entry.incident
    if incident.impact.outages != saved.impact.outages or incident.actions != saved.actions:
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


def spans_to_write(
    incident: Incident, entry: Entry, log: LogExtent, *, is_stopping: bool = False
) -> dict[str, FileSpan]:
    """Return the files to write now, by part. They replace those of the entry.

    :param is_stopping: the daemon stops, so an open incident gets a file of the end that reaches the present.
    """
    # The further events of a merged incident are saved with the incident that contains it.
    if incident.part_of:
        return {}
    # No file of the incident goes beyond these times.
    from_ms = incident.from_ms - log.margin_ms
    to_ms = min(log.now_ms, incident.last_ms(log.margin_ms) or log.now_ms)

    spans = _span_of_begin(FileSpan(from_ms, to_ms), entry.parts.get(BEGIN), log)
    for outage in incident.impact.outages:
        spans |= _span_of_outage(outage, entry.parts | spans, log, until_ms=to_ms)

    # The end needs a file of its own unless the first file reaches it.
    begin = (entry.parts | spans).get(BEGIN)
    is_complete = begin is not None and begin.to_ms >= to_ms
    ended_ms = _ended_ms(incident)
    last_ms = ended_ms or log.now_ms
    has_end_to_save = (bool(ended_ms) or is_stopping) and log.oldest_ms < last_ms
    if has_end_to_save and not is_complete:
        spans |= _span_of_end(incident, FileSpan(from_ms, to_ms), entry.parts | spans, log)

    # The file of a long outage stops before the writes come back. That instant is saved like an outage without length.
    for _, back_ms in incident.impact.outages:
        parts = entry.parts | spans
        # The file of the end counts only while the problems are over: it is replaced if they return.
        lasting_spans = [span for part, span in parts.items() if part != END or ended_ms]
        if back_ms is not None and not _has_recovery(lasting_spans, back_ms, min(to_ms, back_ms + log.margin_ms)):
            spans |= _span_of_outage((back_ms, back_ms), parts, log, until_ms=to_ms)
    return spans


def _has_recovery(spans: list[FileSpan], back_ms: int, until_ms: int) -> bool:
    """Return whether a file has the instant at which writes came back, and a file has the time after it."""
    return any(span.contains(back_ms) for span in spans) and any(span.contains(until_ms) for span in spans)


def _span_of_end(
    incident: Incident, whole: FileSpan, parts: dict[str, FileSpan], log: LogExtent
) -> dict[str, FileSpan]:
    """Return the file that has to be written for the end of an incident, by its part; nothing if none has to.

    :param whole: the incident with its margins.
    :param parts: the files that exist or are about to be written.
    """
    ended_ms = _ended_ms(incident)
    last_ms = ended_ms or log.now_ms
    shortest = FileSpan(max(last_ms - log.margin_ms, log.oldest_ms), whole.to_ms)
    saved = parts.get(END)
    # A saved file without this end is from a stop of the daemon, or from before the problems returned.
    if saved is None or not saved.contains(last_ms):
        will_grow = ended_ms is not None and not is_final(incident, log)
        usable_from_ms = min(log.oldest_ms + _END_GROWS_MS, shortest.from_ms) if will_grow else log.oldest_ms
        return {END: FileSpan(max(whole.from_ms, last_ms - log.max_length_ms // 2, usable_from_ms), whole.to_ms)}
    if log.oldest_ms <= saved.from_ms:
        return {END: FileSpan(saved.from_ms, whole.to_ms)} if saved.to_ms < whole.to_ms else {}

    # The saved file has time that the log has lost, so it stays. The last version of the incident needs a file, too.
    closed_ms = incident.last_ms(margin_ms=0)
    if closed_ms is None or any(span.to_ms >= min(closed_ms, whole.to_ms) for span in parts.values()):
        return {}
    return _in_unused_part(shortest, parts)


def _in_unused_part(span: FileSpan, parts: dict[str, FileSpan]) -> dict[str, FileSpan]:
    """Return a span by the first of the ``OUTAGES`` that is not in ``parts``; nothing if all are."""
    unused_parts = [part for part in OUTAGES if part not in parts]
    return {unused_parts[0]: span} if unused_parts else {}


def _span_of_begin(whole: FileSpan, saved: FileSpan | None, log: LogExtent) -> dict[str, FileSpan]:
    """Return the file that has to be written for the start of an incident, by its part; nothing if none has to.

    :param whole: the incident with its margins.
    :param saved: the file that exists.
    """
    wanted = FileSpan(max(whole.from_ms, log.oldest_ms), min(whole.to_ms, whole.from_ms + log.max_length_ms))
    if wanted.from_ms >= wanted.to_ms:
        return {}
    if saved is None:
        return {BEGIN: wanted}
    if log.oldest_ms > saved.from_ms or wanted.to_ms <= saved.to_ms:
        return {}
    # The margin shrinks when the cluster gets busy, and the file keeps the one that it has.
    return {BEGIN: FileSpan(min(saved.from_ms, wanted.from_ms), wanted.to_ms)}


def _span_of_outage(
    outage: tuple[int, int | None], parts: dict[str, FileSpan], log: LogExtent, until_ms: int
) -> dict[str, FileSpan]:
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
        grown = FileSpan(span.from_ms, min(to_ms, span.from_ms + log.max_length_ms))
        # Only ``_span_of_begin`` extends the file of the start.
        can_grow = part != BEGIN and log.oldest_ms <= span.from_ms and span.to_ms < grown.to_ms
        if can_grow and enough_ms <= grown.to_ms:
            return {part: grown}
        if enough_ms <= span.to_ms:
            return {}

    from_ms = max(started_ms - log.margin_ms, log.oldest_ms)
    return _in_unused_part(FileSpan(from_ms, min(to_ms, from_ms + log.max_length_ms)), parts)


def parts_to_keep(entry: Entry) -> dict[str, FileSpan]:
    """Return the parts that an entry still needs: all but an ``END`` that is within ``BEGIN``."""
    parts = dict(entry.parts)
    begin = parts.get(BEGIN)
    end = parts.get(END)
    if begin and end and begin.contains(end.from_ms) and begin.contains(end.to_ms):
        del parts[END]
    return parts
