"""An asyncio loop with real sockets and simulated time."""

import asyncio
import time
from collections.abc import Callable, Coroutine
from typing import Any

from tests.support.grpc.scripted_peer import PATIENCE_S

__all__ = ["SteppedLoop", "run_stepped"]

_POLL_S = 0.005
_SETTLE_ITERATIONS = 10
"""More than a timeout needs to cancel a task, and the task to react."""


class SteppedLoop(asyncio.SelectorEventLoop):
    """Its time passes only in ``advance``."""

    _now_s = 0.0

    def time(self) -> float:
        return self._now_s

    async def advance(self, seconds: float) -> None:
        """Let time pass in one step, and run the timers that are then due."""
        self._now_s += seconds
        for _ in range(_SETTLE_ITERATIONS):
            await asyncio.sleep(0)

    async def until(self, is_so: Callable[[], object]) -> None:
        """Process input and output until ``is_so`` returns true. No simulated time passes."""
        for _ in range(round(PATIENCE_S / _POLL_S)):
            if is_so():
                return
            await asyncio.to_thread(time.sleep, _POLL_S)
        raise AssertionError("the condition did not become true")


def run_stepped(scenario: Callable[[SteppedLoop], Coroutine[Any, Any, Any]]) -> Any:
    """Run a coroutine in a new ``SteppedLoop``, and return its result."""
    with asyncio.Runner(loop_factory=SteppedLoop) as runner:
        loop = runner.get_loop()
        assert isinstance(loop, SteppedLoop)
        task = loop.create_task(scenario(loop))
        runner.run(loop.until(task.done))  # Its timeout is in real time.
        return task.result()
