"""Adds the required fields that a scripted answer leaves out, so that a script has only what its test is about."""

from types import UnionType
from typing import Any, get_args, get_origin, get_type_hints, is_typeddict

from vizd.messages import (
    actions,
    availability,
    daemon,
    findings,
    history,
    incidents,
    notifications,
    statuses,
    storage,
    timeline,
)

_DECLARATIONS = {
    "availability": availability.Availability,
    "coverage": timeline.Coverage,
    "health": daemon.Health,
    "incidents": incidents.Incidents,
    "insight": findings.Insight,
    "notifications": notifications.Notifications,
    "operator": actions.Operator,
    "shards": statuses.Shards,
    "state": statuses.State,
    "stats": daemon.Stats,
    "storage": storage.Storage,
    "timeline": timeline.Timeline,
}
_HISTORY_ITEMS = {"events": history.Batch, "gap": history.GapItem, "total_events": history.Totals}


def whole_answer(path: str, answer: dict[str, Any]) -> dict[str, Any]:
    """Return an answer, or an item of a history, with an empty value in each required field that it lacks."""
    folder, _, name = path.rpartition("/")
    if name == "history":
        declaration = next((each for field, each in _HISTORY_ITEMS.items() if field in answer), None)
    elif name == "cluster":
        whole = _completed(statuses.Cluster, answer)
        return whole | {"statuses": [_whole_status(status) for status in whole["statuses"]]}
    elif folder == "/api/incidents":
        declaration = incidents.OneIncident
    else:
        declaration = _DECLARATIONS.get(name)
    return _completed(declaration, answer)


def _whole_status(status: dict[str, Any]) -> dict[str, Any]:
    return _completed(statuses.NodeStatus if "node" in status else statuses.ShardStatus, status)


def _completed(hint: Any, value: Any) -> Any:
    if get_origin(hint) is list and isinstance(value, list):
        return [_completed(get_args(hint)[0], item) for item in value]
    if not is_typeddict(hint) or not isinstance(value, dict):
        return value
    hints = get_type_hints(hint)
    missing = {name: _empty(hints[name]) for name in hints if name in hint.__required_keys__ and name not in value}
    return {name: _completed(hints.get(name), given) for name, given in value.items()} | missing


def _empty(hint: Any) -> Any:
    if isinstance(hint, UnionType):
        return None
    if is_typeddict(hint):
        return _completed(hint, {})
    return (get_origin(hint) or hint)()
