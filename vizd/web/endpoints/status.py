"""The endpoints ``/health``, ``/ready`` and ``/api/stats``."""

from collections.abc import Callable
from typing import Any

from twisted.web.server import Request

from vizd.web.admission import Admission
from vizd.web.site import Endpoint, send_json

__all__ = ["HealthEndpoint", "StatsEndpoint"]


class HealthEndpoint(Endpoint):
    """For health checks, which have no token and may use any host name."""

    log_source = "status_endpoints"
    checks_host_and_origin = requires_token = False

    def __init__(self, admission: Admission, probe: Callable[[], tuple[int, dict[str, Any]]]) -> None:
        """
        :param probe: returns an HTTP status and a body.
        """
        super().__init__(admission)
        self._probe = probe

    def get(self, request: Request) -> bytes:
        """See ``Endpoint``."""
        return send_json(request, *self._probe())


class StatsEndpoint(Endpoint):
    """``GET /api/stats``."""

    log_source = "status_endpoints"

    def __init__(self, admission: Admission, stats: Callable[[], dict[str, Any]]) -> None:
        super().__init__(admission)
        self._stats = stats

    def get(self, request: Request) -> bytes:
        """See ``Endpoint``."""
        return send_json(request, 200, self._stats())
