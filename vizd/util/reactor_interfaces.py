"""Combinations of Twisted's interfaces of the reactor, because an annotation can name only one interface.

They exist for the type checker. No reactor declares them, so ``providedBy`` is false for each.
"""

from twisted.internet.interfaces import (
    IReactorCore,
    IReactorFromThreads,
    IReactorPluggableNameResolver,
    IReactorTCP,
    IReactorThreads,
    IReactorTime,
)

__all__ = ["IDaemonReactor", "INetworkReactor", "IThreadedReactor"]


class IThreadedReactor(IReactorTime, IReactorFromThreads):
    """Has timers, and takes calls from other threads with ``callFromThread``."""


class INetworkReactor(IReactorTime, IReactorTCP, IReactorPluggableNameResolver):
    """Has timers, listens on TCP ports, and connects to hosts by their names."""


class IDaemonReactor(IThreadedReactor, INetworkReactor, IReactorThreads, IReactorCore):
    """All that the daemon needs. It also has a thread pool, and can be run and stopped."""
