"""Finds the last incident of a summary that 2.0.0 or an earlier version has stored, with only a sentence about it."""

from collections.abc import Iterable

from vizd.diagnosis.incidents.incident import Incident, Summary

__all__ = ["id_from_sentence"]


def id_from_sentence(summary: Summary, incidents: Iterable[Incident]) -> str | None:
    """Return the id of the one of ``incidents`` that a summary names as the last; ``None`` if it names none of them.

    :param summary: as it is stored, with its ``since_ms``.
    """
    if not summary.also.startswith("Last incident"):
        return None
    for incident in incidents:
        headline = incident.headline
        # Two incidents can end in the same window.
        if headline.ended_ms == summary.since_ms and f" ago: {headline.clause}." in summary.also:
            return incident.id
    return None
