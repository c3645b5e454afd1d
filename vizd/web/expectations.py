"""Checks that an action meets the state that its caller has seen, so that it replaces nothing unnoticed.

A caller that states nothing is not checked. Actions that still wait to be stored are not compared.
"""

from collections.abc import Iterable, Sequence

from msgspec import UNSET, UnsetType

from vizd.actions.errors import ActionError, Reason
from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.incidents.incident import Incident, Summary
from vizd.state.silences import Silence

__all__ = [
    "check_acknowledgement",
    "check_node_count",
    "check_own_silence",
    "check_severity",
    "check_stopped_shards",
    "check_worsening",
]


def check_acknowledgement(incident: Incident, expected_ms: int | UnsetType | None) -> None:
    """Raise ``ActionError`` unless an incident has the acknowledgement of this time, or none for ``None``."""
    present = incident.acknowledgement
    if expected_ms is UNSET or expected_ms == (None if present is None else present.at_ms):
        return
    if present is None:
        raise ActionError(Reason.CONFLICT, "the incident is no longer acknowledged")
    raise ActionError(Reason.CONFLICT, f"the incident has another acknowledgement by now, that of {present.by}")


def check_own_silence(
    active: Iterable[Silence], owner: str | None, nodes: tuple[int, ...], expected_id: str | UnsetType | None
) -> None:
    """Raise ``ActionError`` unless the owner's active silence for these nodes has this id; ``None``: has none."""
    own_ids = [silence.id for silence in active if silence.by == owner and silence.nodes == nodes]
    if expected_id is UNSET or expected_id in own_ids or (expected_id is None and not own_ids):
        return
    if own_ids:
        raise ActionError(Reason.CONFLICT, f"this would replace another silence of yours, {own_ids[0]}")
    raise ActionError(Reason.CONFLICT, "the silence that this was to replace is over")


def check_severity(incidents: Sequence[Incident], expected: str | UnsetType | None) -> None:
    """Raise ``ActionError`` unless this is the worst severity of some incidents, or ``None`` without any."""
    if expected is UNSET:
        return
    if expected is not None and expected not in SEVERITIES:
        raise ActionError(Reason.INVALID, f"the severity is unknown: use one of {', '.join(SEVERITIES)}, or null")
    worst = min((incident.severity for incident in incidents), key=SEVERITIES.index, default=None)
    if worst != expected:
        raise ActionError(Reason.CONFLICT, f"the severity is {worst} by now" if worst else "no incident is open")


def check_node_count(incident: Incident, seen_count: int | UnsetType) -> None:
    """Raise ``ActionError`` if an incident is about more nodes than this, as after a merge."""
    if seen_count is not UNSET and len(incident.nodes) > seen_count:
        raise ActionError(Reason.CONFLICT, "the incident has more nodes by now")


def check_stopped_shards(summary: Summary, seen_count: int | UnsetType) -> None:
    """Raise ``ActionError`` if more shards of the cluster than this take no writes, or are at risk."""
    stopped_count = summary.shards["without_writes"] + summary.shards.get("at_risk", 0)
    if seen_count is not UNSET and stopped_count > seen_count:
        raise ActionError(Reason.CONFLICT, "more shards have stopped by now")


def check_worsening(incidents: Iterable[Incident], seen_ms: int | UnsetType | None) -> None:
    """Raise ``ActionError`` if one of some incidents has become worse after this time; for ``None``, ever."""
    if seen_ms is UNSET:
        return
    if any((incident.worsened_ms or 0) > (seen_ms or 0) for incident in incidents):
        raise ActionError(Reason.CONFLICT, "the incident has become worse")
