"""Drops the debug lines about single requests where they are logged, unless ``--log-level`` asks for them.

The daemon's own log output would drop them too. But the observer of ``--logger`` or of a ``.tac`` file gets all events.
"""

from twisted.logger import FilteringLogObserver, LogLevel, LogLevelFilterPredicate, globalLogPublisher

__all__ = ["DEBUG_FILTER", "drop_debug_lines"]

_lowest_level = LogLevelFilterPredicate(defaultLogLevel=LogLevel.debug)

DEBUG_FILTER = FilteringLogObserver(globalLogPublisher, [_lowest_level])
"""The ``observer`` for each ``Logger`` that has such lines."""


def drop_debug_lines() -> None:
    """Let ``DEBUG_FILTER`` drop them from now on, in the whole process."""
    _lowest_level.setLogLevelForNamespace("vizd", LogLevel.info)
