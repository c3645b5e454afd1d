"""Tells whether a daemon with its log in Redis has run on this machine before.

Redis can't tell: its database is as empty after an eviction as before the first start.
"""

from contextlib import suppress
from pathlib import Path

from vizd.config.options import Config
from vizd.util.paths import exists, is_regular_file

__all__ = ["has_run_before", "record_run"]

_MARKER = "has-used-redis"
"""An empty file. A daemon without an archive may write no other one."""


def has_run_before(config: Config) -> bool:
    """Return whether the directories of the daemon contain a file. A new volume can have an empty ``lost+found``."""
    directories = filter(None, (config.default_data_dir, config.incident_dir))
    try:
        return any(map(_contains_file, directories))
    except OSError:
        # In doubt, the daemon starts.
        return True


def _contains_file(directory: Path) -> bool:
    """:raises OSError: the directory can't be read or searched."""
    if not exists(directory):
        return False
    # ``rglob`` skips each directory that it can't read. That is right only for those within, such as ``lost+found``.
    is_empty = not any(directory.iterdir())
    return not is_empty and any(map(is_regular_file, directory.rglob("*")))


def record_run(config: Config) -> None:
    """Make ``has_run_before`` true, if the daemon has a directory that it can write."""
    if config.default_data_dir is None:
        return
    with suppress(OSError):
        config.default_data_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
        (config.default_data_dir / _MARKER).touch(mode=0o600)
