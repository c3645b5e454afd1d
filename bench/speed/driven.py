"""Controls a process that runs on the clients' cores and answers commands over a pipe."""

import multiprocessing
from collections.abc import Callable
from typing import Any, Self

from bench.harness.cores import CLIENTS, on

__all__ = ["ANSWER_TIMEOUT_S", "Driven"]

ANSWER_TIMEOUT_S = 60.0


class Driven:
    """A process that runs until ``kill`` or the end of the ``with`` block."""

    def __init__(self, main: Callable[..., None], *arguments: Any) -> None:
        """:param main: the function that it runs, with its end of the pipe and ``arguments``."""
        context = multiprocessing.get_context("spawn")
        self._pipe, theirs = context.Pipe()
        self._process = context.Process(target=main, args=(theirs, *arguments), daemon=True)
        with on(CLIENTS):
            self._process.start()
        theirs.close()

    def _ask(self, *command: Any) -> Any:
        """Send a command and return the answer.

        :raises TimeoutError: if there is no answer.
        :raises Exception: if the answer is an exception.
        """
        self._pipe.send(command)
        return self._answer(command[0])

    def _answer(self, to: str) -> Any:
        if not self._pipe.poll(ANSWER_TIMEOUT_S):
            raise TimeoutError(f"{self._process.name} did not answer {to!r} for {ANSWER_TIMEOUT_S:g} s")
        answer = self._pipe.recv()
        if isinstance(answer, Exception):
            raise answer
        return answer

    def kill(self) -> None:
        """Kill the process, which closes all of its connections."""
        self._process.kill()
        self._process.join()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
