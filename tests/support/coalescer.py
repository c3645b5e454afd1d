"""A coalescer on a simulated clock."""

from collections.abc import Callable

from twisted.internet.task import Clock

from vizd.coalescer import Coalescer
from vizd.eventlog.window_builder import WindowBuilder
from vizd.ingest.allowance import CpuTimes
from vizd.ingest.inbox import Inbox


def some_coalescer(
    inbox: Inbox,
    builder: WindowBuilder,
    coalesce_ms: int,
    clock: Clock,
    wall_ms: Callable[[], int],
    *,
    sleeps: bool = False,
    can_append: Callable[[], bool] = lambda: True,
) -> Coalescer:
    """Return a coalescer whose ticks take no CPU time."""
    return Coalescer(
        inbox,
        builder,
        coalesce_ms,
        clock,
        clock.seconds,
        wall_ms,
        can_append=can_append,
        call_from_thread=(lambda function: function()) if sleeps else None,
        cpu_times=CpuTimes,
    )
