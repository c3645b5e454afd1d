"""Decides which differences between the public names of two versions break the users of the earlier one."""

import re
from collections.abc import Iterator

from tests.released.names import Names
from vizd.schema.messages import client_schemas

__all__ = ["breaking_changes"]

_OPTIONAL = ", optional"
_CLIENT_MESSAGES = frozenset(client_schemas())
_CORRECTED = {
    # Exclusions, kinds and names in lower case. This answer had only the names of types before, and has them again.
    "1.4.0": re.compile(r"StatsClient\.filter\.types\[\]=(-.+|\w+\.\w+|[a-z_-]+)"),
}
"""By release: the names that were changed on purpose. ``docs/howto/upgrading.md`` tells the users of each."""


def _is_corrected(version: str, name: str) -> bool:
    """Return whether a later version has changed this name of a release on purpose."""
    return version in _CORRECTED and _CORRECTED[version].fullmatch(name) is not None


def breaking_changes(version: str, recorded: Names, current: Names) -> Iterator[str]:
    """Yield a line for each name of a release that is missing or has changed. Only a request may accept more."""
    for subject, names in recorded.items():
        for name, before in names.items():
            now = current[subject].get(name, "missing")
            is_widened_request = _is_request(subject, name) and _accepted(before) <= _accepted(now)
            if now != before and not is_widened_request and not _is_corrected(version, name):
                yield f"{subject}: {name}: was {before!r}, is {now!r}"


def _is_request(subject: str, name: str) -> bool:
    """Return whether a client sends this: a parameter of a route, or a part of its message on the WebSocket."""
    is_parameter = subject in ("http", "websocket") and "?" in name
    message_type, _, _ = name.partition(".")
    return is_parameter or (subject == "websocket" and message_type in _CLIENT_MESSAGES)


def _accepted(detail: str) -> set[str]:
    """Return what a client may send for a detail such as ``number or null, optional``."""
    accepted = set(detail.removesuffix(_OPTIONAL).split(" or "))
    if "number" in accepted:
        accepted.add("integer")
    if detail.endswith(_OPTIONAL):
        accepted.add("nothing")
    return accepted
