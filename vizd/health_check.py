"""The health check of the container: asks the daemon in the same container for ``/health``.

    python -m vizd.health_check

It exits with status 0 if the daemon is healthy. Otherwise it prints the reason, and exits with status 1.
"""

import http.client
import os
import ssl
import sys
from collections.abc import Mapping
from contextlib import closing

from vizd.config.environment import is_service_link

__all__ = ["daemon_address", "unhealthy_reason"]

DEFAULT_PORT = 9090
"""The default of ``--port``. It is repeated here, because importing the options would make each check slow."""
_MAX_ANSWER_BYTES = 1_000
"""So much of an unhealthy answer is printed."""
TIMEOUT_S = 4.0
"""Shorter than the timeout in the Containerfile, so that the reason is printed."""
_LOOPBACK = {"": "127.0.0.1", "0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104 -- compared, not bound
"""Where to connect if the daemon listens on its default address, or on all addresses."""


def daemon_address(environment: Mapping[str, str]) -> tuple[str, int]:
    """Return the host and the port on which a daemon with these variables listens for HTTP.

    :raises ValueError: ``VIZD_PORT`` is not a number.
    """
    # An IPv6 address may be written in brackets.
    interface = environment.get("VIZD_INTERFACE", "").strip().strip("[]")
    host = _LOOPBACK.get(interface, interface)
    port = environment.get("VIZD_PORT", "").strip()
    # Kubernetes sets the variable to a URL if there is a Service named "vizd". The daemon ignores that, too.
    if not port or is_service_link(port):
        return host, DEFAULT_PORT
    # The daemon also accepts "9090.0".
    return host, int(float(port))


def unhealthy_reason(environment: Mapping[str, str]) -> str | None:
    """Ask the daemon. Return ``None`` if it is healthy, else the reason.

    :param environment: of the daemon, such as ``os.environ``.
    """
    try:
        with closing(_create_connection(environment)) as connection:
            connection.request("GET", "/health")
            response = connection.getresponse()
            answer = response.read(_MAX_ANSWER_BYTES).decode(errors="replace")
    except (OSError, ValueError, http.client.HTTPException) as error:
        return f"the daemon does not answer: {error}"
    if response.status != 200:
        return f"the daemon answers with status {response.status}: {answer}"
    return None


def _create_connection(environment: Mapping[str, str]) -> http.client.HTTPConnection:
    host, port = daemon_address(environment)
    if not environment.get("VIZD_TLS_CERT"):
        return http.client.HTTPConnection(host, port, timeout=TIMEOUT_S)
    # The certificate is not checked, because it is valid for the public name and not for this address.
    context = ssl._create_unverified_context()  # noqa: S323
    return http.client.HTTPSConnection(host, port, timeout=TIMEOUT_S, context=context)


if __name__ == "__main__":
    sys.exit(unhealthy_reason(os.environ))
