"""The paths of the HTTP port, each with its endpoint."""

from twisted.web.resource import IResource, Resource

from vizd.config.options import Config
from vizd.folds import Folds
from vizd.monitoring.health import DaemonStatus
from vizd.monitoring.metrics import DaemonCollector, Exposition
from vizd.monitoring.tally import Tally
from vizd.schema.asyncapi import build_document as asyncapi
from vizd.schema.openapi import build_document as openapi
from vizd.web.endpoints.history import HistoryEndpoint
from vizd.web.endpoints.incident_file import IncidentFileEndpoint
from vizd.web.endpoints.incidents import CopiesEndpoint, IncidentsEndpoint, InsightEndpoint, ReachabilityEndpoint
from vizd.web.endpoints.state import ClusterEndpoint, StateEndpoint
from vizd.web.endpoints.static_files import page_files
from vizd.web.endpoints.status import DescriptionEndpoint, HealthEndpoint, MetricsEndpoint, StatsEndpoint
from vizd.web.endpoints.timeline import CoverageEndpoint, TimelineEndpoint
from vizd.web.site import Root, with_gzip
from vizd.web.websocket.dashboard import DaemonServices
from vizd.web.websocket.protocol import EventsEndpoint

__all__ = ["create_root"]


def create_root(config: Config, services: DaemonServices, folds: Folds, status: DaemonStatus, tally: Tally) -> Root:
    """Return the root resource with all endpoints.

    :param tally: the counters for ``/metrics``.
    """
    admission, log, slots, scheduler = status.admission, services.log, services.read_slots, services.read_scheduler
    past_states, wall_ms, position_text = services.past_states, services.wall_ms, services.frames.position_text
    insight, incidents = folds.insight, folds.incidents
    exposition = Exposition(DaemonCollector(config, status, insight, incidents, folds.timeline, tally))
    uncompressed: dict[str, IResource] = {
        **page_files(admission),
        "/health": HealthEndpoint(admission, status.health),
        "/ready": HealthEndpoint(admission, status.ready),
        "/api/stats": StatsEndpoint(admission, status.stats),
        "/api/incidents/{id}/file": IncidentFileEndpoint(
            admission, incidents, log, past_states, folds.coverage, slots, scheduler, wall_ms
        ),
        "/ws/events": EventsEndpoint(admission, services),
    }
    compressed: dict[str, Resource] = {
        "/api/history": HistoryEndpoint(admission, log, slots, scheduler),
        "/api/state": StateEndpoint(admission, log, past_states, insight.statuses, scheduler, wall_ms),
        "/api/cluster": ClusterEndpoint(admission, insight.statuses, scheduler),
        "/api/coverage": CoverageEndpoint(admission, folds.coverage, scheduler),
        "/api/timeline": TimelineEndpoint(admission, folds.timeline, scheduler),
        "/api/insight": InsightEndpoint(admission, insight, position_text, scheduler),
        "/api/incidents": IncidentsEndpoint(admission, incidents, log, position_text, scheduler),
        "/api/reachability": ReachabilityEndpoint(admission, incidents, log, scheduler),
        "/api/copies": CopiesEndpoint(admission, incidents, scheduler),
        "/api/openapi.json": DescriptionEndpoint(admission, openapi),
        "/api/asyncapi.json": DescriptionEndpoint(admission, asyncapi),
        "/metrics": MetricsEndpoint(admission, exposition.response),
    }
    root = Root(admission)
    for path, endpoint in uncompressed.items():
        root.add_endpoint(path, endpoint)
    for path, resource in compressed.items():
        root.add_endpoint(path, with_gzip(resource))
    return root
