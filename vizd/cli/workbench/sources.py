"""What ``sql``, ``summary`` and ``export`` share: the extra, the runs of their options, and the warning about gaps."""

from collections import Counter
from collections.abc import AsyncIterator
from importlib.util import find_spec
from typing import TYPE_CHECKING

import click

from vizd.cli.options import CommonOptions
from vizd.cli.output import Output
from vizd.cli.text import file_name_text, quantity_text
from vizd.cli.times import Time

if TYPE_CHECKING:
    from vizd.cli.workbench.run import Run

__all__ = ["read_runs", "require_duckdb", "warn_about_gaps"]


def require_duckdb() -> None:
    """:raises click.ClickException: the extra ``sql`` is not installed."""
    if find_spec("duckdb") is None:
        raise click.ClickException(
            "this needs DuckDB: in your clone of norikv-vizd, run pip install -c constraints.txt '.[sql]'"
        )


async def read_runs(
    options: CommonOptions, start: Time | None, end: Time | None, output: Output | None
) -> AsyncIterator[Run]:
    """Yield the run of each ``--file``, or else that of the daemon. A file is loaded when it is needed.

    :param output: gets a warning if the daemon has no events; ``None``: that is an error.
    :raises DaemonError: a request has failed.
    :raises ValueError: an option is invalid, or there are no events.
    :raises click.ClickException: a file cannot be loaded.
    """
    # Imported here because they load the code of the daemon, which is slow.
    from vizd.cli.file_source import load_file
    from vizd.cli.workbench.run import NoEvents, Run, live_run

    for name in options.files:
        loaded = options.served.loaded if options.served else load_file(name)
        yield Run.of_file(name, loaded, start, end)
    if options.files:
        return
    try:
        yield await live_run(options, start, end)
    except NoEvents as error:
        if output is None:
            raise
        output.print_warning(f"{error}, so all tables are empty")


def warn_about_gaps(output: Output, run: Run) -> None:
    """Warn if a run lacks events. Call it after the run has been read."""
    gaps = run.gaps()
    subject = file_name_text(run.name)
    if not run.active_ms:
        output.print_warning(f"{subject} has no events in this time span")
    if not gaps:
        return
    counts = Counter(gap.reason for gap in gaps)
    reasons = ", ".join(f"{count:,} {reason}" for reason, count in counts.items())
    text = f"{subject} has {quantity_text(len(gaps), 'gap')} ({reasons})"
    if missing_count := sum(gap.events or 0 for gap in gaps):
        text += f" and lacks at least {quantity_text(missing_count, 'event')}"
    output.print_warning(f"{text}, so counts can be too low; vizctl sql 'FROM gaps' lists them")
