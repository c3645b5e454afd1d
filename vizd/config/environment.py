"""Reads environment variables, and finds those that have the daemon's prefix ``VIZD_`` but are not its options.

For a Service named ``vizd``, Kubernetes sets such variables in every pod. It calls them *service links*, and one
even has the name of an option: ``VIZD_PORT=tcp://10.0.0.1:9090``. Any other unknown variable is an error, because
the daemon would run without the setting that was meant, such as its store or its tokens.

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
    "rust_log_level",
    "service_links",
    "unknown_variables",
    "variable_text",
]

_PREFIX = "VIZD_"
_SERVICE_LINK = re.compile(r"(tcp|udp|sctp)://\S+", re.IGNORECASE)
"""The value of a variable that Kubernetes has set to the address of a Service."""
_LINK_VARIABLE = re.compile(r"VIZD_(\w+_)?PORT(_\d+_(TCP|UDP|SCTP))?")
"""The names of the variables that get such a value."""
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
    "VIZD_TOKEN": "write the token to the file of VIZD_TOKEN_FILE or VIZD_PUBLISH_TOKEN_FILE",
    "VIZD_TLS_CA": "use VIZD_TLS_CLIENT_CA to require certificates of the nodes",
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
    if not text or is_service_link(name, text):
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


def is_service_link(name: str, text: str) -> bool:
    """Return whether a variable has the address of a Service, as Kubernetes names and writes it."""
    return bool(_LINK_VARIABLE.fullmatch(name) and _SERVICE_LINK.fullmatch(text.strip()))


def service_links(environment: Mapping[str, str], known: Iterable[str]) -> list[str]:
    """Return the variables of options that have the address of a Service as their value.

    :param known: the variables of all options.
    """
    return [name for name in known if is_service_link(name, environment.get(name, ""))]


def unknown_variables(environment: Mapping[str, str], known: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield each variable that is set and has no effect, with advice that names the one that was probably meant.

    :param known: the variables of all options.
    """
    for name in sorted(environment):
        is_unknown = name.startswith(_PREFIX) and name not in known and not _SERVICE_VARIABLE.fullmatch(name)
        if is_unknown and variable_text(environment, name) is not None:
            yield name, _advice(name, known)


def _advice(name: str, known: Collection[str]) -> str:
    if name in _REPLACEMENTS:
        return _REPLACEMENTS[name]
    # With their common prefix, all names would be similar.
    suffix = name.removeprefix(_PREFIX)
    known_suffixes = [variable.removeprefix(_PREFIX) for variable in known]
    if meant_suffix := mistyped_name(suffix, known_suffixes):
        return f"use {_PREFIX}{meant_suffix}"
    if similar := difflib.get_close_matches(suffix, known_suffixes, n=1):
        return f"remove it, or use {_PREFIX}{similar[0]} if you mean that"
    return "remove it; twistd vizd --help lists all variables"
