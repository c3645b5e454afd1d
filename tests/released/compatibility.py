"""Decides which differences between the snapshot of names and the current ones can break a program."""

from collections.abc import Iterator

from tests.released.names import REQUIRED, Names
from vizd.schema.messages import client_schemas

__all__ = ["breaking_changes"]

_OPTIONAL = ", optional"
_CLIENT_MESSAGES = frozenset(client_schemas())
_RULE_ENUMS = frozenset(("Finding.rule", "Incident.cause", "Insight.no_data[]", "finding.rule", "incident.cause"))
"""The enums with the names of the rules. Any version may add a rule."""


def breaking_changes(recorded: Names, current: Names) -> Iterator[str]:
    """Yield a line for each difference that can break a program that follows the manual."""
    yield from _changed_names(recorded, current)
    yield from _new_required_fields(recorded["websocket"], current["websocket"])
    for subject in ("http", "websocket"):
        yield from _new_required_parameters(subject, recorded[subject], current[subject])
        yield from _new_answer_values(subject, recorded[subject], current[subject])


def _changed_names(recorded: Names, current: Names) -> Iterator[str]:
    """Yield a line for each recorded name that is missing or has changed. Only a request may accept more."""
    for subject, names in recorded.items():
        for name, before in names.items():
            now = current[subject].get(name, "missing")
            is_widened_request = _is_request(subject, name) and _accepted(before) <= _accepted(now)
            if now != before and not is_widened_request:
                yield f"{subject}: {name}: was {before!r}, is {now!r}"


def _new_required_fields(recorded: dict[str, str], current: dict[str, str]) -> Iterator[str]:
    """Yield a line for each field that a message of a client must have, and that an older client does not send."""
    for name in sorted(current.keys() - recorded.keys()):
        message_type, _, field = name.partition(".")
        is_in_old_request = message_type in _CLIENT_MESSAGES and message_type in recorded
        # Other names are the items or the values of a field.
        is_field = field.isidentifier()
        if is_in_old_request and is_field and not current[name].endswith(_OPTIONAL):
            yield f"websocket: {name}: is a new required field of a request"


def _new_required_parameters(subject: str, recorded: dict[str, str], current: dict[str, str]) -> Iterator[str]:
    """Yield a line for each parameter that a released route now requires, whether it was optional or is new."""
    for name, detail in current.items():
        route, _, _ = name.partition("?")
        was_required = recorded.get(name, "").endswith(REQUIRED)
        if route in recorded and detail.endswith(REQUIRED) and not was_required:
            yield f"{subject}: {name}: has become a required parameter"


def _new_answer_values(subject: str, recorded: dict[str, str], current: dict[str, str]) -> Iterator[str]:
    """Yield a line for each value that an enum of an answer has gained. A generated client refuses such an answer."""
    enums = {name.partition("=")[0] for name in recorded if "=" in name}
    closed_enums = enums - _RULE_ENUMS
    for name in sorted(current.keys() - recorded.keys()):
        enum, _, _ = name.partition("=")
        if enum in closed_enums and not _is_request(subject, enum):
            yield f"{subject}: {name}: is a new value in an answer"


def _is_request(subject: str, name: str) -> bool:
    """Return whether a client sends this: a parameter of a route, or a part of its message on the WebSocket."""
    is_parameter = subject in ("http", "websocket") and "?" in name
    message_type, _, _ = name.partition(".")
    return is_parameter or (subject == "websocket" and message_type in _CLIENT_MESSAGES)


def _accepted(detail: str) -> set[str]:
    """Return what a client may send for a detail such as ``number or null, optional``."""
    types = detail.removesuffix(_OPTIONAL).removesuffix(REQUIRED)
    accepted = set(types.split(" or "))
    if "number" in accepted:
        accepted.add("integer")
    if detail.endswith(_OPTIONAL):
        accepted.add("nothing")
    return accepted
