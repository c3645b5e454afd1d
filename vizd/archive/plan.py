"""Decides when an incident is saved, and which events with it. Pure.

The file of the begin is written when the incident opens, and again as it grows, so that a crash loses little. It stops
growing at its maximum length, or when the log no longer has its first window. The end then gets a file of its own.
So does each outage in between.
"""

from dataclasses import dataclass

from vizd.archive.catalog import BEGIN, END, OUTAGES, Entry, Span
from vizd.incidents.incident import Incident

__all__ = ["MAX_EVENTS", "Available", "is_due", "is_final", "parts_to_keep", "spans_to_write"]

MAX_EVENTS = 1_000_000
"""A busy cluster counts as if the log kept only this many events, so that a file opens within seconds."""
_MARGIN_MS = 60_000
"""The time before and after an incident that is kept. Its measurements are compared with the minute before it."""
_MAX_LENGTH_MS = 600_000
"""The length of the file of a begin or an outage. That of an end begins half of this before the end."""
_MIN_INTERVAL_MS, _MAX_INTERVAL_MS = 10_000, 120_000
"""An open incident is saved whenever its age has tripled, but within these limits."""
_PAUSE_FACTOR = 4
"""Those saves also wait this many times as long as the last ones took, so that many incidents do not occupy a core."""


@dataclass(frozen=True, slots=True)
class Available:
    """What the log has.

    :ivar reach_ms: for how long it keeps a window, at least.
    """

    oldest_ms: int
    now_ms: int
    reach_ms: int

    @property
    def margin_ms(self) -> int:
        """Shorter with a short history, which would otherwise have no room for the incident itself."""
        return min(_MARGIN_MS, self.reach_ms // 4)

    @property
    def max_length_ms(self) -> int:
        """The length of a file."""
        return min(_MAX_LENGTH_MS, 2 * self.reach_ms)


def _ended_ms(incident: Incident) -> int | None:
    """Return when the problems ended; the incident stays open for some time after this."""
    return incident.to_ms or incident.headline.ended_ms


def is_due(incident: Incident, entry: Entry, log: Available, last_work: Span) -> bool:
    """Return whether an incident has to be saved again.

    :param last_work: the last time in which incidents were saved.
    """
    ended_ms = _ended_ms(incident)
    if entry.incident.open != incident.open or (ended_ms and entry.saved_ms < ended_ms + log.margin_ms <= log.now_ms):
        return True
    if log.now_ms - last_work.to_ms < _PAUSE_FACTOR * (last_work.to_ms - last_work.from_ms):
        return False
    interval_ms = min(max(2 * (entry.saved_ms - incident.from_ms), _MIN_INTERVAL_MS), _MAX_INTERVAL_MS)
    if incident.impact.outages != entry.incident.impact.outages:
        interval_ms = _MIN_INTERVAL_MS
    return log.now_ms - entry.saved_ms >= min(interval_ms, log.reach_ms // 4)


def is_final(incident: Incident, log: Available) -> bool:
    """Return whether an incident that is saved now does not have to be saved again."""
    return not incident.open and (bool(incident.part_of) or (incident.to_ms or 0) + log.margin_ms <= log.now_ms)


def spans_to_write(incident: Incident, entry: Entry, log: Available, is_stopping: bool = False) -> dict[str, Span]:
    """Return the files to write now, by part. They replace those of the entry.

    :param is_stopping: the daemon stops, so the present is the last that may be known of an open incident.
    """
    if incident.part_of:  # The incident that it was merged into has these events.
        return {}
    from_ms, ended_ms = incident.from_ms - log.margin_ms, _ended_ms(incident)
    to_ms = min(log.now_ms, incident.last_ms(log.margin_ms) or log.now_ms)
    length_ms = log.max_length_ms
    begin = entry.parts.get(BEGIN)
    spans = {}
    wanted = Span(max(from_ms, log.oldest_ms), min(to_ms, from_ms + length_ms))
    loses_nothing = begin is None or (log.oldest_ms <= max(from_ms, begin.from_ms) and begin.to_ms < wanted.to_ms)
    if loses_nothing and wanted.from_ms < wanted.to_ms:
        begin = spans[BEGIN] = wanted
    for outage in incident.impact.outages:
        spans |= _span_of_outage(outage, entry.parts | spans, log, to_ms)
    last_ms = ended_ms or log.now_ms
    if (begin is None or begin.to_ms < to_ms) and (ended_ms or is_stopping) and log.oldest_ms < last_ms:
        spans[END] = Span(max(from_ms, last_ms - length_ms // 2, log.oldest_ms), to_ms)
    return spans


def _span_of_outage(
    outage: tuple[int, int | None], parts: dict[str, Span], log: Available, until_ms: int
) -> dict[str, Span]:
    """Return the file that has to be written for an outage, by its part; nothing if none has to.

    :param parts: the files that exist or are about to be written.
    :param until_ms: no file of the incident goes beyond this time.
    """
    began_ms, ended_ms = outage
    if not log.oldest_ms <= began_ms < until_ms:
        return {}
    to_ms = until_ms if ended_ms is None else min(until_ms, ended_ms + log.margin_ms)
    # Without this limit, a long outage at the start of an incident would be saved twice.
    enough_ms = min(to_ms, began_ms + log.max_length_ms // 4)
    # The file of the end does not count: it is replaced if the problems return.
    holders = [part for part in (BEGIN, *OUTAGES) if part in parts and parts[part].contains(began_ms)]
    if holders:
        part = holders[-1]
        span = parts[part]
        grown = Span(span.from_ms, min(to_ms, span.from_ms + log.max_length_ms))
        can_grow = part != BEGIN and log.oldest_ms <= span.from_ms and span.to_ms < grown.to_ms
        if can_grow and enough_ms <= grown.to_ms:
            return {part: grown}
        if enough_ms <= span.to_ms:
            return {}
    unused = [each for each in OUTAGES if each not in parts]
    if not unused:
        return {}
    from_ms = max(began_ms - log.margin_ms, log.oldest_ms)
    return {unused[0]: Span(from_ms, min(to_ms, from_ms + log.max_length_ms))}


def parts_to_keep(incident: Incident, entry: Entry) -> dict[str, Span]:
    """Return the parts of an entry without those that other files have made unnecessary."""
    if incident.part_of:
        return {}
    parts = dict(entry.parts)
    if BEGIN in parts and END in parts and parts[END].to_ms <= parts[BEGIN].to_ms:
        del parts[END]
    return parts
