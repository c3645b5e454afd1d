"""Runs a blocking call, such as a request to a receiver, in a thread of its own.

The reactor's pool of threads is not used, because look-ups in DNS that hang can occupy all of it. And a receiver that
never answers must not delay the end of the process.
"""

from collections.abc import Callable
from threading import Thread

from twisted.internet.defer import Deferred
from twisted.internet.interfaces import IReactorFromThreads
from twisted.python.failure import Failure

__all__ = ["NoThread", "in_thread"]


class NoThread(Exception):
    """The system has refused a new thread, for example at a limit of tasks. The message is a clause for users."""


def in_thread[T](reactor: IReactorFromThreads, call: Callable[[], T], name: str = "notify") -> Deferred[T]:
    """Start a call in a new thread. The result fires in the reactor, and fails if the call raises an exception.

    :raises NoThread: the call was not started.
    """
    result: Deferred[T] = Deferred()

    def run() -> None:
        try:
            reactor.callFromThread(result.callback, call())
        except Exception:
            reactor.callFromThread(result.errback, Failure())

    thread = Thread(target=run, name=name, daemon=True)
    try:
        thread.start()
    except RuntimeError:
        raise NoThread("the daemon can't start another thread") from None
    return result
