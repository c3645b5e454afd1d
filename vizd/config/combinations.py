"""Refuses values that are valid alone, but can't work together or would be unsafe."""

import ipaddress
from collections.abc import Sequence

from vizd.config.option import ConfigError, Option
from vizd.config.options import Config

__all__ = ["check_combinations"]


def check_combinations(config: Config, given_options: Sequence[Option]) -> None:
    """Raise a ``ConfigError`` for the first such combination.

    :param given_options: those that the command line or the environment has.
    """
    _check_ports(config)
    _check_storage(config)
    _check_archive(config, given_options)
    _check_tls(config)
    _check_own_publishers(config)
    _check_access(config)
    _check_operators(config)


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
