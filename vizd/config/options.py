"""The options of the daemon: names, defaults, help texts and checks.

Each option is also an environment variable. An option takes precedence over its variable, and the variable over the
default.
"""

import ipaddress
import re
import socket
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from vizd.access.forwarded import Network, parse_network
from vizd.access.hosts import Origin, parse_host, parse_origin
from vizd.access.tokens import TokenFile
from vizd.config.environment import is_service_link
from vizd.eventlog.redis.url import RedisAddress, parse_address
from vizd.insight.thresholds import Thresholds, parse_thresholds
from vizd.util.text_file import to_utf8
from vizd.watch.address import NodeAddress, parse_addresses

__all__ = ["OPTIONS", "Config", "ConfigError", "Option", "has_ipv6_loopback"]


_MAX_THRESHOLDS_BYTES = 65_536
"""Ten times the size of a file with all thresholds of all rules."""
_WHOLE_NUMBER = re.compile(r"(\d{1,9})(\.0*)?", re.ASCII)
"""With a fraction of zero, because templates write numbers in this form."""
_HEARTBEAT_URL = re.compile(r"[!-~]{1,2000}")
"""Servers and proxies refuse longer URLs."""
_MAX_REPEAT_HOURS = 720
"""A month. Who wants fewer reminders wants none."""
_PUBLIC_URL = re.compile(r"https?://[\w.:\[\]-]{1,260}(/[\w.~%/-]{0,200})?", re.ASCII)


class ConfigError(ValueError):
    """An invalid configuration. The text names the option, the error, and a valid value."""


@dataclass(frozen=True, slots=True)
class Option:
    """An option of the daemon.

    :ivar name: on the command line, without dashes.
    :ivar default: as text; ``None``: see ``help``.
    :ivar parse: converts the text to the value; raises ``ValueError`` with a description of valid values.
    :ivar is_secret: the text can contain a password, so messages do not repeat it.
    """

    name: str
    default: str | None
    parse: Callable[[str], Any]
    help: str
    is_secret: bool = False

    @property
    def variable(self) -> str:
        """The name of the environment variable."""
        return "VIZD_" + self.name.upper().replace("-", "_")

    @property
    def attribute(self) -> str:
        """The name of the attribute of ``Config``."""
        return self.name.replace("-", "_")


def _number_parser(least: int, most: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        found = _WHOLE_NUMBER.fullmatch(text)
        if found is None or not least <= int(found[1]) <= most:
            raise ValueError(f"use a whole number from {least} to {most}")
        return int(found[1])

    return parse


def _parse_interface(text: str) -> str:
    if text == "localhost":
        return text
    try:
        return str(ipaddress.ip_address(text.strip("[]")))
    except ValueError:
        raise ValueError("use an IP address, such as 127.0.0.1, 0.0.0.0 or ::") from None


def _choice_parser(*words: str, **synonyms: str) -> Callable[[str], str]:
    def parse(text: str) -> str:
        word = synonyms.get(text.lower(), text.lower())
        if word not in words:
            raise ValueError(f"use {', '.join(words[:-1])} or {words[-1]}")
        return word

    return parse


def _parse_cluster_name(text: str) -> str:
    if not (0 < len(text) <= 64 and text.isprintable()):
        raise ValueError("use 1 to 64 printable characters, such as prod-eu")
    return text


def _parse_public_url(text: str) -> str:
    """Return the URL without a slash at its end."""
    try:
        is_valid = _PUBLIC_URL.fullmatch(text) and urlsplit(text).hostname and urlsplit(text).port != 0
    except ValueError:
        is_valid = False
    if not is_valid:
        raise ValueError("use http(s)://host[:port][/path], without a password or a query")
    return text.rstrip("/")


def _parse_heartbeat_url(text: str) -> str:
    try:
        parts = urlsplit(text)
        is_valid = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
    except ValueError:
        is_valid = False
    if not is_valid or not _HEARTBEAT_URL.fullmatch(text):
        raise ValueError("use http(s)://host[:port][/path][?query], in ASCII and without spaces")
    return text


def _parse_repeat_hours(text: str) -> float:
    if not re.fullmatch(r"[0-9]{1,3}(\.[0-9]{1,9})?", text) or float(text) > _MAX_REPEAT_HOURS:
        raise ValueError(f"use a number from 0 to {_MAX_REPEAT_HOURS}, such as 4 or 0.5; 0 turns reminders off")
    return float(text)


def _file_parser(check: Callable[[Path], object]) -> Callable[[str], Path]:
    """Return a parser for paths of files that ``check`` accepts.

    The path is absolute, because ``twistd`` may change the working directory.
    """

    def parse(text: str) -> Path:
        check(Path(text))
        return Path(text).absolute()

    return parse


# These functions import modules that a daemon without the option does not need.


def _check_incident(path: Path) -> None:
    from vizd.incident_file.reader import check_incident

    check_incident(path)


def _check_receivers(path: Path) -> None:
    from vizd.notify.receivers import read_receivers

    read_receivers(path)


def _receiver_warnings(path: Path) -> list[str]:
    from vizd.notify.receivers import read_receivers

    return [each.warning for each in read_receivers(path) if each.warning]


def _check_certificates(path: Path) -> None:
    from vizd.access.certificates import read_certificates

    read_certificates(path)


def _check_key(path: Path) -> None:
    from vizd.access.certificates import read_key

    read_key(path)


def _has_host_name(cert: Path) -> bool:
    from vizd.access.certificates import host_name_of, read_certificates

    return host_name_of(read_certificates(cert)[0]) is not None


def _validity_warning(cert: Path) -> str | None:
    from vizd.access.certificates import validity_warning

    return validity_warning(cert)


def _parse_directory(text: str) -> Path:
    """Return the absolute path of a directory, which may not exist yet."""
    if not text or "\0" in text or (Path(text).exists() and not Path(text).is_dir()):
        raise ValueError("use a directory")
    return Path(text).absolute()  # As in ``_file_parser``.


def _read_thresholds(name: str) -> Thresholds:
    try:
        with Path(name).open("rb") as file:
            content = file.read(_MAX_THRESHOLDS_BYTES + 1)
    except (OSError, ValueError) as why:  # A name with a zero byte raises ValueError.
        reason = getattr(why, "strerror", None) or str(why)
        raise ValueError(f"it can't be read ({reason}); use a file of thresholds in JSON") from None
    if len(content) > _MAX_THRESHOLDS_BYTES:
        raise ValueError(f"it is over {_MAX_THRESHOLDS_BYTES} bytes long; use a file of thresholds in JSON")
    try:
        content = to_utf8(content)
        return parse_thresholds(content.decode())
    except UnicodeDecodeError as why:
        raise ValueError(f"it is not UTF-8: byte {why.start} is {content[why.start]:#04x}; use JSON") from None


def _list_parser(parse: Callable[[str], Any]) -> Callable[[str], frozenset[Any]]:
    return lambda text: frozenset(parse(each.strip()) for each in text.split(",") if each.strip())


OPTIONS = (
    Option("port", "9090", _number_parser(0, 65535), "port for HTTP and WebSocket; 0: any free port, which is logged"),
    Option("grpc-port", "9091", _number_parser(0, 65535), "port for gRPC; 0: any free port, which is logged"),
    Option("interface", None, _parse_interface, "IP address to listen on [default: 127.0.0.1, and ::1 if available]"),
    Option("grpc-interface", None, _parse_interface, "IP address to listen on for gRPC [default: as --interface]"),
    Option("watch", None, parse_addresses,
           "NoriKV nodes to watch on their own ports, separated by commas: HOST[:GRPC_PORT[:HTTP_PORT]], by default"
           " 7447 and 8080"),
    Option("buffer-minutes", "60", _number_parser(1, 1440), "maximum age of events in the log, in minutes"),
    Option("buffer-mb", "512", _number_parser(16, 1_000_000),
           "maximum size of the log in MiB, in memory or on disk; the limit that is reached first applies"),
    Option("data-dir", None, _parse_directory,
           "directory for the log, which then survives restarts; created if necessary [default: in memory]"),
    Option("default-data-dir", None, _parse_directory,
           "for service files: the --data-dir, unless --data-dir or --redis-url is given or VIZD_DATA_DIR is empty"),
    Option("incident-dir", None, _parse_directory,
           "directory for the archive of incidents; created if necessary [default: incidents/ in --data-dir]"),
    Option("keep-incidents-days", "30", _number_parser(0, 3650),
           "days for which the archive keeps an incident; 0: no archive"),
    Option("keep-incidents-mb", "1024", _number_parser(1, 1_000_000),
           "maximum size of the archive in MiB; beyond it the oldest incidents are deleted"),
    Option("redis-url", None, parse_address,
           "Redis server, 6.2 or newer, for a log that several daemons share:"
           " redis://[[user]:password@]host[:port][/database], or rediss:// for TLS;"
           " use the variable for a password, since other users can read command lines",
           is_secret=True),
    Option("redis-ca", None, _file_parser(_check_certificates),
           "PEM file with the CA certificates for a rediss:// URL [default: those that the machine trusts]"),
    Option("coalesce-ms", "50", _number_parser(10, 1000), "length of a window, in milliseconds"),
    Option("allowed-origins", None, _list_parser(parse_origin),
           "origins of other sites whose pages may connect, separated by commas"
           " [default: pages of this machine, on any port]"),
    Option("allowed-hosts", None, _list_parser(parse_host),
           "further host names of the daemon, separated by commas, in addition to localhost and its interface"),
    Option("trusted-proxies", None, _list_parser(parse_network),
           "IP addresses or networks of proxies, separated by commas, whose X-Forwarded-For, X-Forwarded-Proto and"
           " Forwarded headers name the client"),
    Option("token-file", None, _file_parser(TokenFile), "file with one token per line; clients must send one of them"),
    Option("publish-token-file", None, _file_parser(TokenFile),
           "file with one token per line; nodes must send one of them [default: as --token-file]"),
    Option("tls-cert", None, _file_parser(_check_certificates),
           "PEM file with the certificate chain; together with --tls-key it enables TLS on both ports"),
    Option("tls-key", None, _file_parser(_check_key), "PEM file with the private key of --tls-cert"),
    Option("tls-client-ca", None, _file_parser(_check_certificates),
           "PEM file with CA certificates; nodes must send a certificate signed by one of them"),
    Option("max-clients", "1000", _number_parser(1, 100_000), "maximum number of concurrent WebSocket clients"),
    Option("log-level", "info", _choice_parser("debug", "info", "warn", "error", warning="warn"),
           "minimum level of log lines: debug, info, warn or error"),
    Option("log-format", "text", _choice_parser("text", "json"), "format of log lines; json: one JSON object per line"),
    Option("demo-file", None, _file_parser(_check_incident),
           "incident file of vizctl export, which is replayed once through the gRPC port of this daemon"),
    Option("insight-config", None, _read_thresholds,
           "JSON file with thresholds for the rules that detect problems in the cluster"),
    Option("replication-factor", None, _number_parser(1, 15),
           "number of replicas of each shard [default: inferred from the nodes that report its storage]"),
    Option("forget-after-hours", "24", _number_parser(1, 8760),
           "hours after which a node that is away and not missed is no longer a member of the cluster"),
    Option("incident-end-s", "30", _number_parser(1, 3600),
           "seconds after which an incident ends if none of its findings opens again"),
    Option("notify-file", None, _file_parser(_check_receivers),
           "file with one Apprise URL per line; each gets a message when an incident changes or ends", is_secret=True),
    Option("notify-severity", "critical", _choice_parser("critical", "warning", "info", warn="warning"),
           "lowest severity of an incident that is sent: critical, warning or info"),
    Option("notify-repeat-hours", "4", _parse_repeat_hours,
           "hours after which an incident that is still critical is sent again; 0 for never"),
    Option("heartbeat-url", None, _parse_heartbeat_url,
           "URL that is requested each minute while the daemon works, so that another service notices when it does not;"
           " use the variable, since other users can read command lines", is_secret=True),
    Option("cluster-name", None, _parse_cluster_name, "name of the cluster in notifications and reports"),
    Option("public-url", None, _parse_public_url,
           "URL at which people open the page of this daemon, for links in notifications", is_secret=True),
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Config:
    """The checked values of all options. ``interface`` and ``grpc_interface`` contain all addresses to listen on."""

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
    coalesce_ms: int
    allowed_origins: frozenset[Origin] | None
    allowed_hosts: frozenset[str]
    trusted_proxies: frozenset[Network]
    token_file: Path | None
    publish_token_file: Path | None
    tls_cert: Path | None
    tls_key: Path | None
    tls_client_ca: Path | None
    max_clients: int
    log_level: str
    log_format: str
    insight_config: Thresholds
    replication_factor: int | None
    forget_after_hours: int
    incident_end_s: int
    notify_file: Path | None
    notify_severity: str
    notify_repeat_hours: float
    heartbeat_url: str | None
    cluster_name: str | None
    public_url: str | None
    demo_file: Path | None
    demo: bool = False

    @property
    def thresholds(self) -> Thresholds:
        """All options that verdicts and rules use."""
        forget_after_ms = self.forget_after_hours * 3_600_000
        return replace(self.insight_config, replication_factor=self.replication_factor, forget_after_ms=forget_after_ms)

    @classmethod
    def read(cls, options: Mapping[str, Any], environment: Mapping[str, str]) -> "Config":
        """Read and check all options.

        :param options: texts of the command line; ``None`` if an option is not given.
        :param environment: such as ``os.environ``. An empty variable counts as not set, as does one that Kubernetes
            has set to the address of a Service.
        :raises ConfigError: a value is invalid.
        """
        values: dict[str, Any] = {}
        for option in OPTIONS:
            text, source = options.get(option.name), f"--{option.name}"
            variable = environment.get(option.variable, "").strip()
            if text is None and variable and not is_service_link(variable):
                text, source = variable, option.variable
            if text is None:
                text = option.default
            try:
                values[option.attribute] = None if text is None else option.parse(str(text).strip())
            except ValueError as why:
                shown = "its value" if option.is_secret else repr(str(text)[:200])
                raise ConfigError(f"{source}: {shown} is wrong: {why}") from None
        interface = _listen_addresses(values["interface"])
        grpc_interface = interface if values["grpc_interface"] is None else _listen_addresses(values["grpc_interface"])
        values.update(interface=interface, grpc_interface=grpc_interface)
        values["publish_token_file"] = values["publish_token_file"] or values["token_file"]
        values["allowed_hosts"] = values["allowed_hosts"] or frozenset()
        values["trusted_proxies"] = values["trusted_proxies"] or frozenset()
        values["insight_config"] = values["insight_config"] or Thresholds()
        if values["port"] and values["port"] == values["grpc_port"]:
            raise ConfigError(f"--port and --grpc-port are both {values['port']}: use two different ports")
        if not (values["data_dir"] or values["redis_url"] or "VIZD_DATA_DIR" in environment):
            values["data_dir"] = values["default_data_dir"]
        if values["redis_url"] and values["data_dir"]:
            raise ConfigError("--redis-url and --data-dir cannot be combined: use one of them")
        if values["redis_ca"] and not (values["redis_url"] and values["redis_url"].is_tls):
            raise ConfigError("--redis-ca is given, but --redis-url is not a rediss:// URL: use both, or neither")
        _check_tls(values["tls_cert"], values["tls_key"], values["tls_client_ca"])
        demos = [
            name
            for name, is_asked in (("--demo", options.get("demo")), ("--demo-file", values["demo_file"]))
            if is_asked
        ]
        if len(demos) > 1:
            raise ConfigError("--demo and --demo-file cannot be combined: use one of them")
        publisher = demos[0] if demos else "--watch" if values["watch"] else None
        if publisher and values["tls_client_ca"]:
            raise ConfigError(f"{publisher} has no certificate for --tls-client-ca: use only one of these options")
        if demos and values["tls_cert"] and not _has_host_name(values["tls_cert"]):
            raise ConfigError(
                f"{publisher}: the certificate in {str(values['tls_cert'])!r} has no DNS name, address or"
                " common name to connect to: use a certificate with one of them"
            )
        return cls(**values, demo=bool(options.get("demo")))

    def warnings(self) -> list[str]:
        """Return a line for each setting that is valid but probably not intended."""
        found = []
        if open_for := self._open_for():
            # A certificate of the server encrypts, and keeps nobody out.
            lacking = "neither a token nor TLS" if self.tls_cert is None else "TLS but no token"
            found.append(
                f"this daemon can be reached from other machines, and requires {lacking}:"
                f" any client can {' and '.join(open_for)}"
            )
        for path in filter(None, (self.tls_cert, self.tls_client_ca)):
            trouble = _validity_warning(path)
            if trouble:
                found.append(f"{trouble}: clients that check it cannot connect")
        if self.notify_file is not None:
            found += [f"--notify-file: {each}" for each in _receiver_warnings(self.notify_file)]
        return found

    def _open_for(self) -> list[str]:
        """Return what any client on another machine may do. ``--tls-client-ca`` applies only to the gRPC port."""
        open_for = []
        if _is_exposed(self.interface) and self.token_file is None:
            open_for.append("read")
        if _is_exposed(self.grpc_interface) and self.publish_token_file is None and self.tls_client_ca is None:
            open_for.append("publish")
        return open_for

    def grpc_problem(self) -> str | None:
        """Return why nodes cannot connect, or ``None``. The daemon can still serve HTTP, such as a shared log."""
        if self.tls_cert is None:
            return None
        from vizd.access.certificates import grpc_key_problem

        return grpc_key_problem(self.tls_cert)


def _check_tls(cert: Path | None, key: Path | None, client_ca: Path | None) -> None:
    for given, missing, name in ((cert, key, "--tls-cert"), (key, cert, "--tls-key")):
        if given and not missing:
            other = "--tls-key" if name == "--tls-cert" else "--tls-cert"
            raise ConfigError(f"{name} is given and {other} is not: use both, or neither")
    if client_ca and not cert:
        raise ConfigError("--tls-client-ca is given and --tls-cert is not: use it with --tls-cert and --tls-key")
    if cert and key:
        from vizd.access.certificates import check_key_matches

        try:
            check_key_matches(cert, key)
        except ValueError as why:
            raise ConfigError(f"--tls-key: {str(key)!r} is wrong: {why}") from None


def _is_exposed(interface: tuple[str, ...]) -> bool:
    """Return whether other machines can reach a port on these addresses."""
    return any(not ipaddress.ip_address(each).is_loopback for each in interface)


def _listen_addresses(given: str | None) -> tuple[str, ...]:
    if given is None or given == "localhost":
        return ("127.0.0.1", "::1") if has_ipv6_loopback() else ("127.0.0.1",)
    return (given,)


def has_ipv6_loopback() -> bool:
    """Return whether this machine has the address ``::1``."""
    try:
        with socket.socket(socket.AF_INET6) as probe:
            probe.bind(("::1", 0))
    except OSError:
        return False
    return True
