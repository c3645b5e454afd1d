"""The progress bar of the commands that work through a span of time: ``history``, ``export`` and ``replay``.

It is drawn on standard error, and disappears at the end.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from rich.console import Console
from rich.progress import BarColumn, Progress, TextColumn, TimeRemainingColumn

__all__ = ["UpdateProgress", "progress_bar"]

UpdateProgress = Callable[[int, int, int], None]
"""Arguments: the time that is reached, the start and the end of the time span, in milliseconds since the Unix epoch."""


@contextmanager
def progress_bar(is_enabled: bool = True) -> Iterator[UpdateProgress]:
    """Show a progress bar if it is enabled and standard error is a terminal. Yield the function that updates it."""
    console = Console(stderr=True)
    # ``Progress`` can be disabled, but some versions then print an empty line.
    if not (console.is_terminal and is_enabled):
        yield lambda at_ms, from_ms, to_ms: None
        return
    columns = (BarColumn(), TextColumn("{task.percentage:>3.0f}%"), TimeRemainingColumn())
    with Progress(*columns, console=console, transient=True, redirect_stdout=False) as progress:
        task = progress.add_task("", total=None)

        def update(at_ms: int, from_ms: int, to_ms: int) -> None:
            progress.update(task, completed=at_ms - from_ms, total=max(1, to_ms - from_ms))

        yield update
