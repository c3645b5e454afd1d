"""Reads environment variables, and finds those that have the daemon's prefix ``VIZD_`` but are not its options.

For a Service named ``vizd``, Kubernetes sets such variables in every pod. It calls them *service links*, and one
even has the name of an option: ``VIZD_PORT=tcp://10.0.0.1:9090``. Other unknown variables are typing errors, or belong
to other programs.

This module loads only the standard library, so that ``vizd.health_check`` starts fast.
"""

import difflib
import re
from collections.abc import Collection, Iterable, Iterator, Mapping

from vizd.util.name_hints import mistyped_name

__all__ = [
    "has_comment",
    "is_quoted",
    "is_service_link",
    "mistyped_variables",
    "rust_log_level",
    "service_links",
    "unknown_variables",
    "variable_text",
]

_PREFIX = "VIZD_"
_SERVICE_LINK = re.compile(r"(tcp|udp|sctp)://\S+", re.IGNORECASE)
"""The value of a variable that Kubernetes has set to the address of a Service."""
_SERVICE_VARIABLE = re.compile(
    r"VIZD_(\w+_)?(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)_(PROTO|PORT|ADDR))"
)
"""The names of the other variables that Kubernetes sets for a Service named ``vizd`` or ``vizd-something``."""
_COMMENT = re.compile(r"(^|\s)#")
"""Also at the start, because the spaces around a value are removed, as in ``VIZD_DATA_DIR= # in memory``."""
_REPLACEMENTS = {
    "VIZD_LISTEN_ADDR": "use VIZD_INTERFACE for the address and VIZD_PORT for the port",
    "VIZD_ENABLE_CORS": "use VIZD_ALLOWED_ORIGINS for the sites whose pages may connect",
    "VIZD_HOST": "use VIZD_INTERFACE",
    "VIZD_HTTP_PORT": "use VIZD_PORT",
    "VIZD_REDIS_HOST": "the host is a part of VIZD_REDIS_URL",
    "VIZD_REDIS_PASSWORD": "the password is a part of VIZD_REDIS_URL",
    "VIZD_CHECK": "use the option --check",
    "VIZD_DEMO": "use the option --demo",
}
"""What replaces the variables of NoriKV's own ``norikv-vizd``, and others that a user may expect."""
_RUST_CRATE = "norikv_vizd"
"""The name of NoriKV's own ``norikv-vizd`` in ``RUST_LOG``."""
_RUST_LEVELS = {"trace": "debug", "debug": "debug", "info": "info", "warn": "warn", "error": "error", "off": "error"}
"""The nearest ``--log-level`` for each level of ``RUST_LOG``."""


def variable_text(environment: Mapping[str, str], name: str) -> str | None:
    """Return the value of a variable without surrounding spaces; ``None`` if it is not set, empty or a service link."""
    text = environment.get(name, "").strip()
    if not text or is_service_link(text):
        return None
    return text


def is_quoted(text: str) -> bool:
    """Return whether a value begins and ends with the same kind of quote."""
    return len(text) >= 2 and text[0] == text[-1] and text[0] in "\"'"


def has_comment(text: str) -> bool:
    """Return whether a value has a ``#`` at which a shell would begin a comment."""
    return _COMMENT.search(text) is not None


def rust_log_level(environment: Mapping[str, str]) -> str | None:
    """Return the ``--log-level`` that ``RUST_LOG`` asks for, as in ``info,norikv_vizd=debug``; ``None`` if none.

    A level without the name of this daemon is ignored, because it is probably meant for the nodes.
    """
    level = None
    for directive in environment.get("RUST_LOG", "").strip("\"'").split(","):
        crate, _, name = directive.strip().partition("=")
        if crate == _RUST_CRATE:
            # A crate without a level logs everything.
            level = _RUST_LEVELS.get(name.lower() or "trace", level)
    return level


def is_service_link(text: str) -> bool:
    """Return whether the value of a variable is the address of a Service, as Kubernetes writes it."""
    return _SERVICE_LINK.fullmatch(text.strip()) is not None


def service_links(environment: Mapping[str, str], known: Iterable[str]) -> list[str]:
    """Return the variables of options that have the address of a Service as their value.

    :param known: the variables of all options.
    """
    return [name for name in known if is_service_link(environment.get(name, ""))]


def mistyped_variables(environment: Mapping[str, str], known: Collection[str]) -> dict[str, str]:
    """Return the names that are typing errors, each with the right one. An empty variable counts as not set.

    :param known: the variables of all options.
    """
    known_suffixes = [variable.removeprefix(_PREFIX) for variable in known]
    meant_names = {}
    for name in _unknown_names(environment, known):
        meant_suffix = mistyped_name(name.removeprefix(_PREFIX), known_suffixes)
        if meant_suffix is not None and variable_text(environment, name) is not None:
            meant_names[name] = _PREFIX + meant_suffix
    return meant_names


def unknown_variables(environment: Mapping[str, str], known: Collection[str]) -> Iterator[str]:
    """Yield a message for each variable that has no effect, with the one that was probably meant.

    :param known: the variables of all options.
    """
    for name in _unknown_names(environment, known):
        yield f"{name} has no effect: {_advice(name, known)}"


def _unknown_names(environment: Mapping[str, str], known: Collection[str]) -> Iterator[str]:
    for name in sorted(environment):
        is_of_kubernetes = _SERVICE_VARIABLE.fullmatch(name) or is_service_link(environment[name])
        if name.startswith(_PREFIX) and name not in known and not is_of_kubernetes:
            yield name


def _advice(name: str, known: Collection[str]) -> str:
    if name in _REPLACEMENTS:
        return _REPLACEMENTS[name]
    # With their common prefix, all names would be similar.
    known_suffixes = [variable.removeprefix(_PREFIX) for variable in known]
    similar = difflib.get_close_matches(name.removeprefix(_PREFIX), known_suffixes, n=1)
    if similar:
        return f"did you mean {_PREFIX}{similar[0]}?"
    return "twistd vizd --help lists all variables"
