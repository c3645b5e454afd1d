"""Tells whether a daemon with its log in Redis has run on this machine before.

Redis can't tell: its database is as empty after an eviction as before the first start.
"""

from contextlib import suppress

from vizd.config.options import Config

__all__ = ["has_run_before", "record_run"]

_MARKER = "has-used-redis"
"""An empty file. A daemon without an archive may write no other one."""


def has_run_before(config: Config) -> bool:
    """Return whether the directories of the daemon contain a file. A new volume can have an empty ``lost+found``."""
    directories = filter(None, (config.default_data_dir, config.incident_dir))
    try:
        return any(path.is_file() for directory in directories for path in directory.rglob("*"))
    except OSError:
        # In doubt, the daemon starts.
        return True


def record_run(config: Config) -> None:
    """Make ``has_run_before`` true, if the daemon has a directory that it can write."""
    if config.default_data_dir is None:
        return
    with suppress(OSError):
        config.default_data_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        (config.default_data_dir / _MARKER).touch(mode=0o600)
