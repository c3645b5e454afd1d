"""The options of the daemon: names, defaults, help texts and checks.

Each option is also an environment variable. An option takes precedence over its variable, and the variable over the
default.
"""

import ipaddress
import socket
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from vizd.access.forwarded import Network, parse_network
from vizd.access.hosts import WILDCARDS, Origin, join_address, parse_host, parse_origin
from vizd.config import parsers
from vizd.config.environment import has_comment, is_quoted, rust_log_level, unknown_variables, variable_text
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.eventlog.redis.url import RedisAddress, parse_address
from vizd.watch.address import NodeAddress, parse_addresses

__all__ = ["OPTIONS", "Config", "ConfigError", "Option", "has_ipv6_loopback"]

_MAX_SHOWN_CHARS = 200
"""An error message repeats this much of an invalid value."""
_QUOTES_ADVICE = "its quotes count as part of the value, as with docker run --env-file: remove them"
_COMMENT_ADVICE = (
    "its # and the text after it count as part of the value, as with systemd and docker run --env-file:"
    " if they are a comment, move it to a line of its own"
)
_Given = Mapping[str, Sequence[str]]


class ConfigError(ValueError):
    """An invalid configuration. The text names the option, the error, and a valid value."""


@dataclass(frozen=True, slots=True)
class Option:
    """An option of the daemon.

    :ivar name: on the command line, without dashes.
    :ivar parse: converts the text to the value; raises ``ValueError`` with a description of valid values.
    :ivar default: as text; ``None`` if there is none, or ``help`` describes it.
    :ivar is_secret: the text can contain a password, so messages do not repeat it.
    :ivar is_flag: it takes no value on the command line. Only its variable has one.
    :ivar parse_all: converts all texts of an option whose repetitions add up. Of any other, the last one counts.
    """

    name: str
    parse: Callable[[str], Any]
    _: KW_ONLY
    help: str
    default: str | None = None
    is_secret: bool = False
    is_flag: bool = False
    parse_all: Callable[[Sequence[str]], Any] | None = None

    @property
    def variable(self) -> str:
        """The name of the environment variable."""
        return "VIZD_" + self.name.upper().replace("-", "_")

    @property
    def attribute(self) -> str:
        """The name of the attribute of ``Config``."""
        return self.name.replace("-", "_")

    def read(self, options: Mapping[str, Any], environment: Mapping[str, str]) -> Any:
        """Return the value from the command line, the variable or the default; ``None`` if none of them has one.

        :raises ConfigError: the value is invalid.
        """
        # Twisted gives 1 for a flag that is on the command line, and 0 for one that is not.
        given = options.get(self.name)
        if given is not None and not (self.is_flag and given == 0):
            return self._parse_from(f"--{self.name}", str(given))
        text = variable_text(environment, self.variable)
        if text is not None:
            self._check_shell_syntax(text)
            return self._parse_from(self.variable, text)
        if self.default is not None:
            return self.parse(self.default)
        return None

    def is_given(self, options: Mapping[str, Any], environment: Mapping[str, str]) -> bool:
        """Return whether the command line or the variable has a value."""
        return bool(options.get(self.name)) or variable_text(environment, self.variable) is not None

    def _parse_from(self, source: str, text: str) -> Any:
        try:
            return self.parse(text.strip())
        except ValueError as error:
            shown = "its value" if self.is_secret else repr(text[:_MAX_SHOWN_CHARS])
            raise ConfigError(f"{source}: {shown} is wrong: {error}") from None

    def _check_shell_syntax(self, text: str) -> None:
        """Refuse the text of a variable if a shell would have removed a part of it."""
        if is_quoted(text):
            advice = _QUOTES_ADVICE
        elif has_comment(text):
            advice = _COMMENT_ADVICE
        else:
            return
        if self.parse is parsers.directory:
            literal_path = str(Path(text).absolute())
            advice += f"; if an earlier start has stored data in {literal_path!r}, move it to the right directory"
        raise ConfigError(f"{self.variable}: {advice}")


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
        help="PEM file with the CA certificates for a rediss:// URL [default: those that the machine trusts]",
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

    @classmethod
    def read(cls, options: Mapping[str, Any], environment: Mapping[str, str], given: _Given | None = None) -> "Config":
        """Read and check all options.

        :param options: texts of the command line; ``None`` if an option is not given.
        :param environment: such as ``os.environ``. An empty variable counts as not set, as does one that Kubernetes
            has set to the address of a Service. An empty ``VIZD_DATA_DIR`` also turns ``--default-data-dir`` off.
        :param given: all texts of each option, in order. ``options`` has only the last one.
        :raises ConfigError: a value is invalid, a variable is unknown, or values can't be combined.
        """
        rust_level = rust_log_level(environment)
        if rust_level is not None and variable_text(environment, "VIZD_LOG_LEVEL") is None:
            environment = {**environment, "VIZD_LOG_LEVEL": rust_level}
        values = {option.attribute: option.read(options, environment) for option in OPTIONS}
        warnings = _add_repetitions(values, given or {})
        _fill_in_defaults(values, environment)
        config = cls(**values, demo=bool(options.get("demo")), reading_warnings=warnings)
        _check_variable_names(config, environment)
        _check_ports(config)
        _check_storage(config)
        _check_archive(config, [option for option in OPTIONS if option.is_given(options, environment)])
        _check_tls(config)
        _check_own_publishers(config)
        _check_access(config)
        _check_operators(config)
        return config

    def warnings(self) -> list[str]:
        """Return a line for each setting that is valid but probably not intended."""
        return [
            *self.reading_warnings,
            *_allowed_host_warnings(self),
            *_certificate_warnings(self),
            *_receiver_warnings(self),
        ]

    def grpc_problem(self) -> str | None:
        """Return why nodes cannot connect, or ``None``. The daemon can still serve HTTP, such as a shared log."""
        if self.tls_cert is None:
            return None
        # Modules that only some options need are imported late, here and below, so that the daemon starts sooner.
        from vizd.access.certificates import grpc_key_problem

        return grpc_key_problem(self.tls_cert)


def _add_repetitions(values: dict[str, Any], given: _Given) -> tuple[str, ...]:
    """Add the earlier texts of repeated options to ``values``, in place. Return a warning for each that is ignored.

    :raises ConfigError: a text of an option whose repetitions add up is invalid.
    """
    warnings = []
    for option in OPTIONS:
        texts = given.get(option.name, ())
        if len(texts) < 2:
            continue
        if option.parse_all is None:
            warnings.append(f"--{option.name} is given {len(texts)} times, and only the last one counts")
            continue
        try:
            values[option.attribute] = option.parse_all(texts)
        except ValueError as error:
            raise ConfigError(f"--{option.name} is given {len(texts)} times, and one is wrong: {error}") from None
    return tuple(warnings)


def _check_variable_names(config: Config, environment: Mapping[str, str]) -> None:
    """Refuse unknown variables, except for those of other programs beside a daemon that has the setting itself."""
    of_other_programs: list[str] = []
    if config.token_file or config.publish_token_file or config.operator_token_file or config.tls_client_ca:
        # The Rust example reads them.
        of_other_programs += ["VIZD_TOKEN", "VIZD_TLS_CA"]
    if config.redis_url:
        # A manifest of Kubernetes makes the URL from them.
        of_other_programs += ["VIZD_REDIS_HOST", "VIZD_REDIS_PASSWORD"]
    problems = [
        f"{name} is not a variable of the daemon: {advice}"
        for name, advice in unknown_variables(environment, [option.variable for option in OPTIONS])
        if name not in of_other_programs
    ]
    if problems:
        raise ConfigError("; ".join(problems))


# Defaults that can't be written as a text, or that depend on other options.


def _fill_in_defaults(values: dict[str, Any], environment: Mapping[str, str]) -> None:
    """Complete ``values``, which has the value of each option by its attribute, in place."""
    values["interface"] = _listen_addresses(values["interface"])
    if values["grpc_interface"] is None:
        values["grpc_interface"] = values["interface"]
    else:
        values["grpc_interface"] = _listen_addresses(values["grpc_interface"])

    defaults = {
        "allowed_hosts": frozenset(),
        "trusted_proxies": frozenset(),
        "insight_config": Thresholds(),
    }
    # A viewer has no certificate, so here the token of one is not enough to publish.
    if values["tls_client_ca"] is not None:
        defaults["publish_token_file"] = values["token_file"]
    # An empty VIZD_DATA_DIR asks for a log in memory, although a service file has given a default directory.
    if values["redis_url"] is None and "VIZD_DATA_DIR" not in environment:
        defaults["data_dir"] = values["default_data_dir"]
    for name, default in defaults.items():
        if values[name] is None:
            values[name] = default
    values["allowed_hosts"] |= _public_hosts(values["public_url"])


def _public_hosts(public_url: str | None) -> frozenset[str]:
    """Return the host of ``--public-url`` as an allowed host, so that the links in notifications work."""
    host = urlsplit(public_url or "").hostname
    if host is None:
        return frozenset()
    try:
        return frozenset({parse_host(join_address(host, 0))})
    except ValueError:
        # A valid URL can have a host that no request can name, such as one that ends with two dots.
        return frozenset()


def _listen_addresses(interface: str | None) -> tuple[str, ...]:
    if interface is not None and interface != "localhost":
        return (interface,)
    if has_ipv6_loopback():
        return ("127.0.0.1", "::1")
    return ("127.0.0.1",)


def has_ipv6_loopback() -> bool:
    """Return whether this machine has the address ``::1``."""
    try:
        with socket.socket(socket.AF_INET6) as probe:
            probe.bind(("::1", 0))
    except OSError:
        return False
    return True


# Combinations that can't work.


def _check_ports(config: Config) -> None:
    if config.port != 0 and config.port == config.grpc_port:
        raise ConfigError(f"--port and --grpc-port are both {config.port}: use two different ports")


def _check_storage(config: Config) -> None:
    if config.redis_url and config.data_dir:
        raise ConfigError("--redis-url and --data-dir cannot be combined: use one of them")
    has_stored_log = config.redis_url or config.data_dir
    if config.notify_file and not (has_stored_log or config.demo or config.demo_file):
        raise ConfigError(
            "--notify-file needs a stored log, or a restart would forget a dead node and never close its alert:"
            " add --data-dir DIRECTORY or --redis-url URL"
        )
    if config.notify_file and config.redis_url and config.default_data_dir is None:
        raise ConfigError(
            "--notify-file with Redis needs --default-data-dir, or a restart would never close an alert about Redis:"
            " give each daemon its own --default-data-dir DIRECTORY; in a container, that must be a volume"
        )
    redis_has_tls = config.redis_url is not None and config.redis_url.is_tls
    for option, path in (("--redis-ca", config.redis_ca), ("--redis-cert", config.redis_cert)):
        if path and not redis_has_tls:
            raise ConfigError(f"{option} is given, but --redis-url is not a rediss:// URL: use both, or neither")
    if (config.redis_cert is None) != (config.redis_key is None):
        raise ConfigError("only one of --redis-cert and --redis-key is given: use both, or neither")


def _check_archive(config: Config, given_options: Sequence[Option]) -> None:
    if config.archive_dir is not None or config.keep_incidents_days == 0:
        return
    for option in given_options:
        if option.name in ("keep-incidents-days", "keep-incidents-mb"):
            raise ConfigError(
                f"--{option.name} ({option.variable}) is given, but the daemon has no archive of incidents:"
                " add --incident-dir DIRECTORY, or remove the limit"
            )


def _check_tls(config: Config) -> None:
    if config.tls_cert and not config.tls_key:
        raise ConfigError("--tls-cert is given and --tls-key is not: use both, or neither")
    if config.tls_key and not config.tls_cert:
        raise ConfigError("--tls-key is given and --tls-cert is not: use both, or neither")
    if config.tls_client_ca and not config.tls_cert:
        raise ConfigError("--tls-client-ca is given and --tls-cert is not: use it with --tls-cert and --tls-key")
    if config.tls_cert and config.tls_key:
        from vizd.access.certificates import check_key_matches

        try:
            check_key_matches(config.tls_cert, config.tls_key)
        except ValueError as error:
            raise ConfigError(f"--tls-key: {str(config.tls_key)!r} is wrong: {error}") from None


def _check_own_publishers(config: Config) -> None:
    """Check that a demo or a watcher in the daemon's own process can connect to its gRPC port."""
    if config.demo and config.demo_file:
        raise ConfigError("--demo and --demo-file cannot be combined: use one of them")
    if config.demo:
        option = "--demo"
    elif config.demo_file:
        option = "--demo-file"
    elif config.watch:
        option = "--watch"
    else:
        return
    # This includes the watcher, whose port without TLS would accept publishers without a certificate.
    if config.tls_client_ca:
        raise ConfigError(f"{option} has no certificate for --tls-client-ca: use only one of these options")

    # A demo checks the daemon's certificate. The watcher has a port of its own, without TLS.
    if config.tls_cert and option != "--watch":
        from vizd.access.certificates import host_name_of, read_certificates

        certificate = read_certificates(config.tls_cert)[0]
        if host_name_of(certificate) is None:
            raise ConfigError(
                f"{option}: the certificate in {str(config.tls_cert)!r} has no DNS name, address or"
                " common name to connect to: use a certificate with one of them"
            )


def _check_access(config: Config) -> None:
    """Check that viewers cannot publish, and that other machines need a token or a certificate on each port."""
    # ``--tls-client-ca`` protects only the gRPC port. The certificate of the server encrypts, and keeps nobody out.
    is_grpc_protected = config.publish_token_file is not None or config.tls_client_ca is not None
    if config.token_file is not None and not is_grpc_protected:
        raise ConfigError(
            "--token-file is given and --publish-token-file is not: use --publish-token-file"
            " (VIZD_PUBLISH_TOKEN_FILE) with tokens for the nodes, or with the same file if every viewer may also"
            " publish, silence and forget"
        )
    if config.allow_anonymous:
        return
    open_ports = []
    remedies = []
    if config.token_file is None and _is_exposed(config.interface, config):
        open_ports.append("read on the HTTP port")
        remedies.append("--token-file (VIZD_TOKEN_FILE)")
    if not is_grpc_protected and _is_exposed(config.grpc_interface, config):
        rights = "publish" if config.operator_token_file else "publish, silence and forget"
        open_ports.append(f"{rights} on the gRPC port")
    if not open_ports:
        return
    # Also if only the HTTP port is exposed, because ``--token-file`` alone would be refused next.
    if not is_grpc_protected:
        remedies.append("--publish-token-file (VIZD_PUBLISH_TOKEN_FILE)")
    way = "through --trusted-proxies" if config.trusted_proxies else "from other machines"
    raise ConfigError(
        f"{way}, anyone could {', and '.join(open_ports)}: use {' and '.join(remedies)}; or, if only trusted clients"
        " can reach the daemon, --allow-anonymous (VIZD_ALLOW_ANONYMOUS=true)"
    )


def _check_operators(config: Config) -> None:
    """Check that no viewer and no node has the token of an operator."""
    if config.operator_token_file is None:
        return
    from vizd.access.operators import OperatorFile
    from vizd.access.tokens import TokenFile

    paths = {"--token-file": config.token_file, "--publish-token-file": config.publish_token_file}
    try:
        others = {option: TokenFile(path) for option, path in paths.items() if path is not None}
        OperatorFile(config.operator_token_file, others)
    except ValueError as error:
        raise ConfigError(f"--operator-token-file: {error}") from None


def _is_exposed(addresses: tuple[str, ...], config: Config) -> bool:
    """Return whether other machines can reach a port on these addresses, directly or through a proxy."""
    return bool(config.trusted_proxies) or any(not ipaddress.ip_address(address).is_loopback for address in addresses)


# Settings that work, but are probably not intended.


def _allowed_host_warnings(config: Config) -> Iterator[str]:
    for host in sorted(config.allowed_hosts):
        if host.startswith(".") or host in WILDCARDS:
            yield f"--allowed-hosts: {host!r} is not a wildcard: list each name or address that clients use"


def _certificate_warnings(config: Config) -> Iterator[str]:
    for path, effect in (
        (config.tls_cert, "clients that check it cannot connect"),
        (config.tls_client_ca, "clients that check it cannot connect"),
        (config.redis_cert, "Redis may refuse it"),
    ):
        if path is None:
            continue
        from vizd.access.certificates import validity_warning

        warning = validity_warning(path)
        if warning:
            yield f"{warning}: {effect}"


def _receiver_warnings(config: Config) -> Iterator[str]:
    if config.notify_file is None:
        return
    from vizd.diagnosis.notify.receivers_file import read_all_receivers

    for receiver in read_all_receivers(config.notify_file, default_severity=config.notify_severity):
        if receiver.warning:
            yield f"--notify-file: {receiver.warning}"
