"""The clock of the reactor's timers, which leaves out the time in which the process did not run.

After SIGSTOP, or in a frozen container, all timeouts would otherwise expire at once, before the daemon has read what
its peers have sent in the meantime. By default the timers use the wall clock, so none would fire for an hour if that
were set back by an hour.
"""

import time
from collections.abc import Callable

from twisted.internet.interfaces import IReactorTime
from twisted.internet.task import LoopingCall

from vizd.util.listening_time import ListeningTime

__all__ = ["install_reactor_clock"]

READ_INTERVAL_S = 1.0
"""A reactor that runs reads its clock at least this often."""
MAX_STEP_S = 2.0
"""At most this much of a pause counts. It is less than half of the shortest timeout for a peer."""


def install_reactor_clock(reactor: IReactorTime, monotonic: Callable[[], float] = time.monotonic) -> None:
    """Replace ``reactor.seconds``. Only the reactor's thread may call that afterwards.

    :param monotonic: a monotonic clock, in seconds.
    """
    # The clock continues from its value, because a ``.tac`` file may have started timers already.
    start_s = reactor.seconds()
    running_time = ListeningTime(monotonic(), MAX_STEP_S)

    def seconds() -> float:
        running_time.count_until(monotonic())
        return start_s + running_time.seconds

    reactor.seconds = seconds  # type: ignore[method-assign]
    # Without this timer, an idle reactor would look like a paused one.
    reading = LoopingCall(seconds)
    reading.clock = reactor
    reading.start(READ_INTERVAL_S)
