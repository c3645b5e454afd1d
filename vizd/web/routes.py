"""The list of endpoints. The routes, the OpenAPI document and the AsyncAPI document follow from their declarations.

To add an endpoint, write its class in ``vizd.web.endpoints`` and list it in ``ENDPOINTS``.
"""

from collections import defaultdict
from collections.abc import Sequence
from functools import cached_property
from typing import Any

import msgspec
from twisted.web.resource import IResource
from twisted.web.server import Request

from vizd.schema.asyncapi import asyncapi_document
from vizd.schema.openapi import Access, Operation, openapi_document
from vizd.schema.schema import STRING
from vizd.schema.shared import shared_schemas
from vizd.web.api_endpoint import ApiEndpoint
from vizd.web.base_endpoint import send_body
from vizd.web.endpoints import (
    actions,
    archive,
    availability,
    check,
    history,
    incident_file,
    incidents,
    monitoring,
    notifications,
    ok_to_stop,
    shards,
    spares,
    state,
    storage,
    timeline,
)
from vizd.web.endpoints.static_files import page_files
from vizd.web.opened_files import OpenedFiles
from vizd.web.parts import DaemonParts
from vizd.web.site import ByMethod, Root, with_gzip
from vizd.web.websocket.endpoint import EventsEndpoint

__all__ = ["ENDPOINTS", "asyncapi", "create_root", "openapi"]

_ANY_OBJECT = {"application/json": {"schema": {"type": "object"}}}
_PAGE = Operation(
    path="/", name="page", summary="The built-in page", content={"text/html": {"schema": STRING}}, access=Access.PUBLIC
)


def openapi() -> dict[str, Any]:
    """Return the OpenAPI document of the HTTP interface."""
    operations = [endpoint.operation for endpoint in ENDPOINTS]
    return openapi_document([*operations, _PAGE], shared_schemas())


def asyncapi() -> dict[str, Any]:
    """Return the AsyncAPI document of the WebSocket interface."""
    return asyncapi_document(EventsEndpoint.operation)


class _DocumentEndpoint(ApiEndpoint[DaemonParts]):
    """Serves the description of an interface, which is built when it is first requested."""

    is_costly = False
    log_source = "descriptions"

    def build_document(self) -> dict[str, Any]:
        raise NotImplementedError

    @cached_property
    def _body(self) -> bytes:
        return msgspec.json.encode(self.build_document())

    def get(self, request: Request) -> bytes:
        return send_body(request, b"application/json", self._body)


class _OpenApiEndpoint(_DocumentEndpoint):
    operation = Operation(path="/api/openapi.json", name="openapi", summary="This document", content=_ANY_OBJECT)

    def build_document(self) -> dict[str, Any]:
        return openapi()


class _AsyncApiEndpoint(_DocumentEndpoint):
    operation = Operation(
        path="/api/asyncapi.json",
        name="asyncapi",
        summary="The WebSocket messages as an AsyncAPI 3 document",
        content=_ANY_OBJECT,
    )

    def build_document(self) -> dict[str, Any]:
        return asyncapi()


ENDPOINTS: tuple[type[ApiEndpoint[Any]], ...] = (
    monitoring.HealthEndpoint,
    monitoring.ReadyEndpoint,
    monitoring.StatsEndpoint,
    history.HistoryEndpoint,
    incident_file.ExportEndpoint,
    state.StateEndpoint,
    state.ClusterEndpoint,
    shards.ShardsEndpoint,
    timeline.TimelineEndpoint,
    timeline.CoverageEndpoint,
    storage.StorageEndpoint,
    storage.FsyncsEndpoint,
    storage.HeatEndpoint,
    incidents.InsightEndpoint,
    check.CheckEndpoint,
    incidents.IncidentsEndpoint,
    incidents.IncidentEndpoint,
    incident_file.IncidentFileEndpoint,
    incidents.ReportEndpoint,
    incidents.ReachabilityEndpoint,
    incidents.CopiesEndpoint,
    spares.SparesEndpoint,
    notifications.NotificationsEndpoint,
    availability.AvailabilityEndpoint,
    ok_to_stop.OkToStopEndpoint,
    ok_to_stop.OpenShardsEndpoint,
    actions.OperatorEndpoint,
    actions.SilencesEndpoint,
    actions.BeginSilenceEndpoint,
    actions.EndSilenceEndpoint,
    actions.AcknowledgeEndpoint,
    actions.WithdrawEndpoint,
    actions.ForgetEndpoint,
    _OpenApiEndpoint,
    _AsyncApiEndpoint,
    monitoring.MetricsEndpoint,
)
"""The endpoints of the API, in the order of the OpenAPI document. The page, the WebSocket and the archive are added by
``create_root``."""


def create_root(parts: DaemonParts, archived: OpenedFiles | None = None) -> Root:
    """Return the root resource with the page, all endpoints, the WebSocket, and the files of the archive.

    :param archived: opens the files of the archive; ``None``: there is no archive.
    """
    root = Root(parts.admission)
    page = page_files(parts.admission)
    if archived is not None:
        root.add_folder(archive.PREFIX, archive.ArchiveEndpoint(parts.admission, archived, page))
    for path, file in page.items():
        root.add_endpoint(path, file)

    endpoint_classes: list[type[ApiEndpoint[Any]]] = [*ENDPOINTS, EventsEndpoint]
    endpoints_by_path = defaultdict(list)
    for endpoint_class in endpoint_classes:
        endpoints_by_path[endpoint_class.operation.path].append(endpoint_class(parts))
    for path, endpoints in endpoints_by_path.items():
        root.add_endpoint(path, _join_methods(endpoints))
    return root


def _join_methods(endpoints: Sequence[ApiEndpoint[Any]]) -> ByMethod:
    """Return the resource for the endpoints of one path."""
    resources: dict[bytes, IResource] = {}
    for endpoint in endpoints:
        resource = with_gzip(endpoint) if endpoint.is_compressed else endpoint
        resources |= dict.fromkeys(endpoint.path_methods, resource)
    for endpoint in endpoints:
        endpoint.path_methods = list(resources)
    return ByMethod(resources)
