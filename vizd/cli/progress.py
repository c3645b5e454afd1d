"""The progress bar of the commands that work through a span of time, such as ``history``, ``export`` and ``sql``.

It is drawn on standard error, and disappears at the end.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from rich.console import Console
from rich.live import Live
from rich.progress import BarColumn, Progress, TextColumn, TimeRemainingColumn
from rich.text import Text

from vizd.cli.output import is_real_terminal
from vizd.util.printable import escape_unprintable

__all__ = ["UpdateProgress", "progress_bar", "status_line"]

UpdateProgress = Callable[[int, int, int], None]
"""Moves the bar. Its arguments are the time that the command has reached, and the start and the end of the whole span.
All are in milliseconds since the Unix epoch."""


@contextmanager
def progress_bar(is_enabled: bool = True) -> Iterator[UpdateProgress]:
    """Show a progress bar if it is enabled and standard error is a terminal. Yield the function that updates it."""
    console = Console(stderr=True)
    # A disabled ``Progress`` would be simpler, but in some versions of Rich it prints an empty line.
    if not (is_real_terminal(console) and is_enabled):
        yield lambda at_ms, from_ms, to_ms: None
        return
    columns = (BarColumn(), TextColumn("{task.percentage:>3.0f}%"), TimeRemainingColumn())
    with Progress(*columns, console=console, transient=True, redirect_stdout=False) as progress:
        task = progress.add_task(description="", total=None)

        def update(at_ms: int, from_ms: int, to_ms: int) -> None:
            # Even an empty span needs a length, of which the bar can show a share.
            span_ms = max(1, to_ms - from_ms)
            progress.update(task, completed=at_ms - from_ms, total=span_ms)

        yield update


@contextmanager
def status_line() -> Iterator[Callable[[str], None]]:
    """Yield a function that shows a text in place of the previous one, if standard error is a terminal."""
    console = Console(stderr=True)
    if not is_real_terminal(console):
        yield lambda text: None
        return
    with Live(console=console, transient=True, auto_refresh=False, redirect_stdout=False) as live:
        yield lambda text: live.update(Text(escape_unprintable(text), style="dim"), refresh=True)
