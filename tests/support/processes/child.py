"""A child process for which no test can wait without a limit."""

import io
import os
import select
import subprocess
from typing import IO, Any

__all__ = ["WAIT_LIMIT_S", "Child", "with_read_limit"]

WAIT_LIMIT_S = 120
"""For a wait that sets no limit of its own. It only ends a test that hangs."""


class _LimitedPipe(io.RawIOBase):
    def __init__(self, pipe: IO[Any]) -> None:
        self._pipe = pipe

    def readable(self) -> bool:
        return True

    def fileno(self) -> int:
        return self._pipe.fileno()

    def readinto(self, buffer: Any) -> int:
        poll = select.poll()
        poll.register(self.fileno(), select.POLLIN)
        if not poll.poll(WAIT_LIMIT_S * 1_000):
            raise TimeoutError(f"a child process has written nothing for {WAIT_LIMIT_S} s")
        return os.readv(self.fileno(), [buffer])

    def close(self) -> None:
        self._pipe.close()
        super().close()


def with_read_limit(pipe: IO[Any]) -> IO[Any]:
    """Return a pipe from which nothing was read yet, so that each read raises ``TimeoutError`` after the limit."""
    buffered = io.BufferedReader(_LimitedPipe(pipe))
    if isinstance(pipe, io.TextIOWrapper):
        return io.TextIOWrapper(buffered, pipe.encoding, pipe.errors)
    return buffered


class Child(subprocess.Popen):
    """``subprocess.Popen`` with a limit for ``wait``, ``communicate`` and each read of its output."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.stdout = self.stdout and with_read_limit(self.stdout)
        self.stderr = self.stderr and with_read_limit(self.stderr)

    def wait(self, timeout: float | None = None) -> int:
        return super().wait(WAIT_LIMIT_S if timeout is None else timeout)

    def communicate(self, input: Any = None, timeout: float | None = None) -> tuple[Any, Any]:  # noqa: A002
        return super().communicate(input, WAIT_LIMIT_S if timeout is None else timeout)
