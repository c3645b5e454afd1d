"""For ``--check``: finds what the start would refuse although each option is valid. It writes nothing."""

import os
from collections.abc import Iterator
from pathlib import Path

from vizd.config.options import Config

__all__ = ["directory_warnings", "receiver_severities", "start_problem"]


def start_problem(config: Config) -> str | None:
    """Return why the daemon would not start, or nodes could not connect; otherwise ``None``."""
    problem = config.grpc_problem()
    if problem is not None:
        return f"--tls-cert: {problem}"
    for option, path in _written_directories(config):
        existing = _nearest_existing(path)
        if not existing.is_dir():
            return f"{option}: {path} can't be used: {existing} is no directory; use a writable directory"
    if config.tls_cert or config.redis_cert:
        # It loads gRPC, for which other checks should not wait.
        from vizd.config.credentials import Credentials

        try:
            Credentials.read(config)
        except ValueError as error:
            return str(error)
    return None


def directory_warnings(config: Config) -> Iterator[str]:
    """Yield a line for each directory that this user can't write. The daemon may run as another one."""
    directories = list(_written_directories(config))
    if config.redis_url and config.notify_file and config.default_data_dir:
        directories.append(("--default-data-dir", config.default_data_dir))
    for option, path in directories:
        existing = _nearest_existing(path)
        if existing.is_dir() and not os.access(existing, os.W_OK | os.X_OK):
            yield f"{option}: this user cannot create files in {existing}; the daemon has to write {path}"


def receiver_severities(config: Config) -> Iterator[str]:
    """Yield a line for each receiver of notifications, with the lowest severity that it gets."""
    if config.notify_file is None:
        return
    from vizd.diagnosis.notify.receivers_file import read_all_receivers

    for receiver in read_all_receivers(config.notify_file, default_severity=config.notify_severity):
        severity = receiver.severity or f"{config.notify_severity}, from --notify-severity"
        yield f"--notify-file: {receiver} has the severity {severity}"


def _written_directories(config: Config) -> Iterator[tuple[str, Path]]:
    """Yield each directory without which the daemon does not start, after its option."""
    if config.data_dir is not None:
        yield "--data-dir", config.data_dir
    if config.incident_dir is not None and config.keep_incidents_days:
        yield "--incident-dir", config.incident_dir


def _nearest_existing(path: Path) -> Path:
    return next(each for each in (path, *path.parents) if os.path.lexists(each))
