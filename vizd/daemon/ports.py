"""The two ports of a daemon: creates their services from the configuration, and says at which addresses they are."""

import math

from twisted.logger import Logger

from vizd.access.hosts import join_address
from vizd.actions.all_actions import Actions
from vizd.coalescer import Coalescer
from vizd.config.defaults import has_ipv6_loopback
from vizd.config.options import Config
from vizd.daemon.cluster_queries import ClusterQueries
from vizd.daemon.context import Context
from vizd.daemon.file_limits import SELECT_CONNECTIONS, uses_select
from vizd.daemon.log_service import LogService
from vizd.ingest.access import AccessRules
from vizd.ingest.methods import ClusterCallbacks
from vizd.ingest.operator_calls import GrpcActions
from vizd.ingest.publish_call import WindowTimes
from vizd.ingest.refusal_log import RefusalLog
from vizd.ingest.server import ServerSettings
from vizd.ingest.service import IngestService
from vizd.util.daemon_id import new_daemon_id
from vizd.web.http_channel import SPARE_CONNECTIONS
from vizd.web.opened_files import OpenedFiles
from vizd.web.parts import DaemonParts
from vizd.web.routes import create_root
from vizd.web.service import HttpService
from vizd.web.site import make_site
from vizd.web.tls import tls_site

__all__ = ["create_http", "create_ingest", "left_by_nodes", "log_addresses", "own_grpc_target"]

_logger = Logger("vizd.service")

_ALL_IPV4 = "0.0.0.0"  # noqa: S104 -- compared, not bound
_LOOPBACK_OF_WILDCARD = {_ALL_IPV4: "127.0.0.1", "::": "::1"}
"""Where to connect to a port of this process that is open on all addresses."""


def create_ingest(
    context: Context, storage: LogService, coalescer: Coalescer, queries: ClusterQueries, actions: Actions
) -> IngestService:
    """Return the service of the gRPC port, which from now on acks each window that the log stores."""
    config = context.config
    credentials = context.credentials
    shared = context.shared
    grpc_actions = None
    if credentials.operators is None:
        grpc_actions = GrpcActions(actions.silences, actions.removals, queries.stored_members)
    describe_members = queries.describe_members
    node_handover = None
    if shared is not None:
        from vizd.daemon.node_handover import NodeHandover

        node_handover = NodeHandover(shared.log, shared.folds.publishers, coalescer.tick, context.reactor)
        # During a stall, this daemon does not know which nodes publish to the others, so it refuses to answer.
        describe_members = queries.list_members
    settings = ServerSettings(
        hosts=config.grpc_interface,
        port=config.grpc_port,
        wall_ms=context.wall_ms,
        access=AccessRules(credentials.publishers, credentials.grpc, trusted_proxies=config.trusted_proxies),
        windows=WindowTimes(config.coalesce_ms, lambda: coalescer.seconds_to_next_tick),
        has_local_port=bool(config.watch and credentials.grpc),
        daemon_id=new_daemon_id(None if shared is None else shared.log.epoch),
    )
    ingest = IngestService(
        registry=context.registry,
        inbox=context.inbox,
        settings=settings,
        cluster=ClusterCallbacks(grpc_actions, describe_members, queries.has_real_nodes),
        reactor=context.reactor,
        refusal_log=RefusalLog(context.refusals, context.monotonic),
        node_ownership=node_handover,
    )
    if shared is not None:
        shared.log.nodes.claims.listen_lost(ingest.release_node)
    storage.log.listen(ingest.acknowledge_window)
    return ingest


def create_http(
    context: Context, parts: DaemonParts, opened_files: OpenedFiles | None, ingest: IngestService
) -> HttpService:
    """Return the service of the HTTP port."""
    config = context.config

    def max_connections() -> int:
        # Dashboards have their own limit. What they do not use of it is available to other connections.
        total = min(SPARE_CONNECTIONS + config.max_clients, left_by_nodes(context, SELECT_CONNECTIONS))
        return max(1, int(total) - len(parts.clients))

    root = create_root(parts, opened_files)
    site = make_site(root, context.reactor, context.refusals, max_connections, grpc_port=lambda: ingest.port)
    tls = context.credentials.http
    tls_factory = None if tls is None else tls_site(site, tls, context.refusals, context.reactor)
    return HttpService(site, config.interface, config.port, context.reactor, tls_factory=tls_factory)


def left_by_nodes(context: Context, select_limit: int) -> float:
    """Return a connection limit of the select reactor, less the streams of nodes; infinity with other reactors."""
    if not uses_select(context.reactor):
        return math.inf
    return select_limit - len(context.registry.streams)


def own_grpc_target(config: Config, port: int) -> str:
    """Return the address at which this process reaches its own gRPC port."""
    interface = config.grpc_interface[0]
    host = _LOOPBACK_OF_WILDCARD.get(interface, interface)
    return join_address(host, port)


def log_addresses(config: Config, http_port: int, grpc_port: int) -> None:
    """Log where the daemon listens and, if it does not look for nodes itself, how to connect some."""
    scheme = "https" if config.tls_cert else "http"
    grpc_hosts = config.grpc_interface
    # gRPC opens a wildcard address for both versions of IP.
    if grpc_hosts == (_ALL_IPV4,) and has_ipv6_loopback():
        grpc_hosts += ("::",)
    urls = [f"{scheme}://{join_address(host, http_port)}" for host in config.interface]
    # The values that the text does not use are fields for ``--log-format json``.
    _logger.info(
        "listening: {url} and gRPC on {grpc_addresses}",
        # Only one URL, between spaces, so that a terminal makes it a link.
        url=urls[0],
        urls=",".join(urls),
        grpc_addresses=",".join(join_address(host, grpc_port) for host in grpc_hosts),
        scheme=scheme,
        interfaces=",".join(config.interface),
        http=http_port,
        grpc_interfaces=",".join(config.grpc_interface),
        grpc=grpc_port,
    )
    for url in urls[1:]:
        _logger.info("also listening at {url}", url=url)
    if not (config.watch or config.demo or config.demo_file):
        _logger.info(
            "waiting for nodes: watch unmodified ones with --watch HOST,HOST,HOST; or add the Rust publisher to each,"
            " with gRPC port {grpc}; or simulate a cluster with --demo",
            grpc=grpc_port,
        )
