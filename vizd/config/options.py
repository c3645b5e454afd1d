"""The options of the daemon: their names, defaults and help texts, and the ``Config`` with their values."""

from dataclasses import dataclass, replace
from pathlib import Path

from vizd.access.forwarded import Network, parse_network
from vizd.access.hosts import Origin, parse_host, parse_origin
from vizd.config import parsers
from vizd.config.option import Option
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.eventlog.redis.url import RedisAddress, parse_address
from vizd.watch.address import NodeAddress, parse_addresses

__all__ = ["OPTIONS", "Config"]


OPTIONS = (
    Option(
        "port",
        parsers.whole_number(0, 65535),
        default="9090",
        help="port for HTTP and WebSocket; 0: any free port, which is logged",
    ),
    Option(
        "grpc-port",
        parsers.whole_number(0, 65535),
        default="9091",
        help="port for gRPC; 0: any free port, which is logged",
    ),
    Option("interface", parsers.interface, help="IP address to listen on [default: 127.0.0.1, and ::1 if available]"),
    Option("grpc-interface", parsers.interface, help="IP address to listen on for gRPC [default: as --interface]"),
    Option(
        "watch",
        parse_addresses,
        parse_all=lambda texts: parse_addresses(",".join(texts)),
        help="NoriKV nodes to watch on their own ports, separated by commas: HOST[:GRPC_PORT[:HTTP_PORT]], by default"
        " 7447 and 8080",
    ),
    Option(
        "buffer-minutes",
        parsers.whole_number(1, 1440),
        default="60",
        help="how long the log keeps events, in minutes",
    ),
    Option(
        "buffer-mb",
        parsers.whole_number(16, 1_000_000),
        default="512",
        help="maximum size of the log in MiB, in memory or on disk; the limit that is reached first applies",
    ),
    Option(
        "data-dir",
        parsers.directory,
        help="directory for the log, which then survives restarts; created if necessary [default: in memory]",
    ),
    Option(
        "default-data-dir",
        parsers.directory,
        help="for service files: the --data-dir, unless that is given or VIZD_DATA_DIR is empty; with --redis-url, the"
        " directory for the daemon's own files",
    ),
    Option(
        "incident-dir",
        parsers.directory,
        help="directory for the archive of incidents; created if necessary [default: incidents/ in --data-dir; with"
        " --redis-url, in --default-data-dir]",
    ),
    Option(
        "keep-incidents-days",
        parsers.whole_number(0, 3650),
        default="30",
        help="days for which the archive keeps an incident; 0: no archive",
    ),
    Option(
        "keep-incidents-mb",
        parsers.whole_number(1, 1_000_000),
        default="1024",
        help="maximum size of the archive in MiB; beyond it the oldest incidents are deleted",
    ),
    Option(
        "redis-url",
        parse_address,
        help="Redis server, 6.2 or newer, for a log that several daemons share:"
        " redis://[[user]:password@]host[:port][/database], or rediss:// for TLS;"
        " use the variable for a password, since other users can read command lines",
        is_secret=True,
    ),
    Option(
        "redis-ca",
        parsers.certificates_file,
        help="PEM file with the CA certificates for a rediss:// URL [default: Python's, or $SSL_CERT_FILE]",
    ),
    Option("redis-cert", parsers.certificates_file, help="PEM file with the client certificate for a rediss:// URL"),
    Option("redis-key", parsers.key_file, help="PEM file with the private key of --redis-cert"),
    Option("coalesce-ms", parsers.whole_number(10, 1000), default="50", help="length of a window, in milliseconds"),
    Option(
        "allowed-origins",
        # The address bar of a browser adds a slash.
        parsers.list_of(lambda text: parse_origin(text.removesuffix("/"))),
        help="origins of other sites whose pages may connect, separated by commas"
        " [default: pages of this machine, on any port]",
    ),
    Option(
        "allowed-hosts",
        parsers.list_of(parse_host),
        help="further host names of the daemon, separated by commas, in addition to localhost, its interface and the"
        " host of --public-url",
    ),
    Option(
        "trusted-proxies",
        parsers.list_of(parse_network),
        help="IP addresses or networks of proxies, separated by commas, whose X-Forwarded-For, X-Forwarded-Proto and"
        " Forwarded headers name the client",
    ),
    Option("token-file", parsers.token_file, help="file with one token per line; clients must send one of them"),
    Option(
        "publish-token-file",
        parsers.token_file,
        help="file with one token per line; nodes must send one of them, as must vizctl for actions by gRPC",
    ),
    Option(
        "operator-token-file",
        parsers.operator_file,
        help="file with a token and a name on each line; only these operators can silence, acknowledge and forget",
    ),
    Option(
        "allow-anonymous",
        parsers.boolean,
        default="false",
        help="start although other machines can reach a port that needs no token; tokens that are given still apply",
        is_flag=True,
    ),
    Option(
        "tls-cert",
        parsers.certificates_file,
        help="PEM file with the certificate chain; together with --tls-key it enables TLS on both ports",
    ),
    Option("tls-key", parsers.key_file, help="PEM file with the private key of --tls-cert"),
    Option(
        "tls-client-ca",
        parsers.certificates_file,
        help="PEM file with CA certificates; nodes must send a certificate signed by one of them",
    ),
    Option(
        "max-clients",
        parsers.whole_number(1, 100_000),
        default="1000",
        help="maximum number of concurrent WebSocket clients",
    ),
    Option(
        "websocket-compression",
        parsers.one_of("on", "off"),
        default="on",
        help="on: compress the messages to WebSocket clients that offer permessage-deflate; off: never",
    ),
    Option(
        "log-level",
        parsers.one_of("debug", "info", "warn", "error", synonyms={"warning": "warn"}),
        default="info",
        help="minimum level of log lines: debug, info, warn or error",
    ),
    Option(
        "log-format",
        parsers.one_of("text", "json"),
        default="text",
        help="format of log lines; json: one JSON object per line",
    ),
    Option(
        "demo-file",
        parsers.incident_file,
        help="incident file of vizctl export, which is replayed once through the gRPC port of this daemon",
    ),
    Option(
        "insight-config",
        parsers.thresholds_file,
        help="JSON file with thresholds for the rules that detect problems in the cluster",
    ),
    Option(
        "replication-factor",
        parsers.whole_number(1, 15),
        help="number of replicas of each shard [default: inferred from the nodes that report its storage]",
    ),
    Option(
        "forget-after-hours",
        parsers.whole_number(1, 8760),
        default="24",
        help="hours after which a node that is away and not missed is no longer a member of the cluster",
    ),
    Option(
        "incident-end-s",
        parsers.whole_number(1, 3600),
        default="30",
        help="seconds after which an incident ends if none of its findings opens again",
    ),
    Option(
        "notify-file",
        lambda text: parsers.receivers_files([text]),
        parse_all=parsers.receivers_files,
        help="file with one Apprise URL per line; each gets a message when an incident changes or ends",
        # A user may give the URL of a receiver instead of a file.
        is_secret=True,
    ),
    Option(
        "notify-severity",
        parsers.one_of("critical", "warning", "info", synonyms={"warn": "warning"}),
        default="critical",
        help="lowest severity that is sent to a receiver without its own: critical, warning or info",
    ),
    Option(
        "notify-repeat-hours",
        parsers.repeat_hours,
        default="4",
        help="hours after which an incident that is still critical is sent again; 0 for never",
    ),
    Option(
        "heartbeat-url",
        parsers.heartbeat_url,
        help="URL that is requested each minute while the daemon works, so that another service notices when it does"
        " not; use the variable, since other users can read command lines",
        is_secret=True,
    ),
    Option("cluster-name", parsers.cluster_name, help="name of the cluster in notifications and reports"),
    Option(
        "public-url",
        parsers.public_url,
        help="URL at which people open the page of this daemon, for links in notifications",
        # One reason to refuse the URL is that it has a password.
        is_secret=True,
    ),
)
"""All options, in the order of ``--help``. Each has an attribute in ``Config``."""


@dataclass(frozen=True, slots=True)
class Config:
    """The checked values of all options, which ``OPTIONS`` describes. ``None``: the option is not given.

    :ivar interface: all addresses to listen on; ``localhost`` stands for up to two. The same for ``grpc_interface``.
    :ivar data_dir: ``--data-dir``, or ``--default-data-dir`` where that applies.
    :ivar demo: the flag ``--demo``, which has no variable.
    :ivar notify_file: each of the files, in order.
    :ivar reading_warnings: about how the values were given, which the values themselves do not show.
    """

    port: int
    grpc_port: int
    interface: tuple[str, ...]
    grpc_interface: tuple[str, ...]
    watch: tuple[NodeAddress, ...] | None
    buffer_minutes: int
    buffer_mb: int
    data_dir: Path | None
    default_data_dir: Path | None
    incident_dir: Path | None
    keep_incidents_days: int
    keep_incidents_mb: int
    redis_url: RedisAddress | None
    redis_ca: Path | None
    redis_cert: Path | None
    redis_key: Path | None
    coalesce_ms: int
    allowed_origins: frozenset[Origin] | None
    allowed_hosts: frozenset[str]
    trusted_proxies: frozenset[Network]
    token_file: Path | None
    publish_token_file: Path | None
    operator_token_file: Path | None
    allow_anonymous: bool
    tls_cert: Path | None
    tls_key: Path | None
    tls_client_ca: Path | None
    max_clients: int
    websocket_compression: str
    log_level: str
    log_format: str
    insight_config: Thresholds
    replication_factor: int | None
    forget_after_hours: int
    incident_end_s: int
    notify_file: tuple[Path, ...] | None
    notify_severity: str
    notify_repeat_hours: float
    heartbeat_url: str | None
    cluster_name: str | None
    public_url: str | None
    demo_file: Path | None
    demo: bool = False
    reading_warnings: tuple[str, ...] = ()

    @property
    def buffer_ms(self) -> int:
        """``--buffer-minutes`` in milliseconds."""
        return self.buffer_minutes * 60_000

    @property
    def buffer_bytes(self) -> int:
        """``--buffer-mb`` in bytes."""
        return self.buffer_mb << 20

    @property
    def archive_dir(self) -> Path | None:
        """The directory of the archive; ``None``: the daemon has none."""
        if self.keep_incidents_days == 0:
            return None
        if self.incident_dir is not None:
            return self.incident_dir
        parent = self.default_data_dir if self.redis_url else self.data_dir
        return None if parent is None else parent / "incidents"

    @property
    def thresholds(self) -> Thresholds:
        """All options that verdicts and rules use."""
        forget_after_ms = self.forget_after_hours * 3_600_000
        return replace(self.insight_config, replication_factor=self.replication_factor, forget_after_ms=forget_after_ms)

    def grpc_problem(self) -> str | None:
        """Return why nodes cannot connect, or ``None``. The daemon can still serve HTTP, such as a shared log."""
        if self.tls_cert is None:
            return None
        # Modules that only some options need are imported late, here and below, so that the daemon starts sooner.
        from vizd.access.certificates import grpc_key_problem

        return grpc_key_problem(self.tls_cert)
