"""Finds settings that work, but are probably not intended."""

from collections.abc import Iterator

from vizd.access.hosts import WILDCARDS
from vizd.config.options import Config

__all__ = ["setting_warnings"]


def setting_warnings(config: Config) -> list[str]:
    """Return a line for each one. This reads the files of certificates and receivers."""
    of_files = [*_certificate_warnings(config), *_receiver_warnings(config)]
    return [*config.reading_warnings, *_allowed_host_warnings(config), *of_files]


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
