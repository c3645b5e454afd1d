"""The health check of the container: asks the daemon in the same container for ``/health``.

    python -m vizd.health_check

It exits with status 0 if the daemon is healthy. Otherwise it prints the reason, and exits with status 1.
"""

import http.client
import os
import ssl
import sys
from collections.abc import Callable, Mapping
from contextlib import closing

from vizd.config import parsers
from vizd.config.environment import variable_text

__all__ = ["daemon_address", "unhealthy_reason"]


DEFAULT_PORT = 9090
"""The default of ``--port``. It is repeated here, because importing the options would make each check slow."""
_MAX_ANSWER_BYTES = 1_000
"""So much of an unhealthy answer is printed."""
TIMEOUT_S = 4.0
"""Shorter than the timeout in the Containerfile, so that the reason is printed."""
_LOOPBACK = {"localhost": "127.0.0.1", "0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104 -- compared, not bound
"""Where to connect if the daemon listens on several addresses."""


def daemon_address(environment: Mapping[str, str]) -> tuple[str, int]:
    """Return the host and the port on which a daemon with these variables listens for HTTP.

    :raises ValueError: a variable is invalid; the message names it.
    """
    interface = _parse_variable(environment, "VIZD_INTERFACE", parsers.interface, default="localhost")
    # The daemon also accepts 0. It then selects a free port, which this process cannot know.
    port = _parse_variable(environment, "VIZD_PORT", parsers.whole_number(1, 65535), default=DEFAULT_PORT)
    return _LOOPBACK.get(interface, interface), port


def _parse_variable[T](environment: Mapping[str, str], name: str, parse: Callable[[str], T], default: T) -> T:
    text = variable_text(environment, name)
    if text is None:
        return default
    try:
        return parse(text)
    except ValueError as error:
        raise ValueError(f"{name}: {text!r} is wrong: {error}") from None


def unhealthy_reason(environment: Mapping[str, str]) -> str | None:
    """Ask the daemon. Return ``None`` if it is healthy, else the reason.

    :param environment: of the daemon, such as ``os.environ``.
    """
    try:
        connection = _create_connection(environment)
    except ValueError as error:
        return f"the health check cannot find the daemon: {error}"
    try:
        with closing(connection):
            connection.request("GET", "/health")
            response = connection.getresponse()
            answer = response.read(_MAX_ANSWER_BYTES).decode(errors="replace")
    except (OSError, http.client.HTTPException) as error:
        return f"the daemon does not answer: {error}"
    if response.status != 200:
        return f"the daemon answers with status {response.status}: {answer}"
    return None


def _create_connection(environment: Mapping[str, str]) -> http.client.HTTPConnection:
    """Return a connection that opens with its first request. Raises as ``daemon_address`` does."""
    host, port = daemon_address(environment)
    if variable_text(environment, "VIZD_TLS_CERT") is None:
        return http.client.HTTPConnection(host, port, timeout=TIMEOUT_S)
    # The certificate is not checked, because it is valid for the public name and not for this address.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return http.client.HTTPSConnection(host, port, timeout=TIMEOUT_S, context=context)


if __name__ == "__main__":
    sys.exit(unhealthy_reason(os.environ))
