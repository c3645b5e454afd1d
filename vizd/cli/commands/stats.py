"""The command ``stats``, which prints ``/api/stats``: the counters of the daemon itself, and those of each node."""

from typing import Final

import click

from vizd.cli.options import CommonOptions, with_reading_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.messages.daemon import Stats, StatsPublisher
from vizd.util.name_order import name_order
from vizd.util.time_units import two_units_text

__all__ = ["stats"]

_MIB = 1024 * 1024
_INGEST_PROBLEMS: Final = ("lost", "duplicates", "invalid", "unknown")
"""The counters of events that were not stored. Their names in the answer are also the words that are printed."""
_DAEMON_COLUMNS = ("", "")
"""The table about the daemon has a name and a value in each row, and needs no headings."""
_PUBLISHER_COLUMNS = ("node", "name", "stream", "stored", "lost", "invalid", "clock skew")


@click.command()
@with_reading_options
def stats(options: CommonOptions) -> None:
    """Show the counters of the daemon, and the connected nodes."""
    run_to_end(_print_stats(options))


async def _print_stats(options: CommonOptions) -> None:
    async with options.api() as api:
        answer = await api.stats()
    output = Output(options.is_json)
    if output.is_json:
        output.print_json(answer)
        return
    output.print_table(_DAEMON_COLUMNS, _daemon_rows(answer))
    if answer["publishers"]:
        click.echo()
        publishers = sorted(answer["publishers"], key=lambda each: (name_order(each["name"]), each["node"]))
        output.print_table(_PUBLISHER_COLUMNS, map(_publisher_row, publishers))
    elif not answer["buffer_events"]:
        output.print_next_steps(options.url)


def _daemon_rows(answer: Stats) -> list[tuple[str, str]]:
    """Return the name and the value of each row about the daemon. The fields ``buffer_*`` describe its log."""
    problems = ", ".join(f"{answer['ingest'][name]:,} {name}" for name in _INGEST_PROBLEMS)
    content = f"{answer['buffer_events']:,} events in {answer['buffer_size']:,} windows"
    retention = two_units_text(answer["retention_ms"])
    size_mib = answer["buffer_bytes"] / _MIB
    return [
        ("version", answer["version"]),
        ("uptime", two_units_text(answer["uptime_ms"])),
        ("events", f"{answer['total_events_received']:,} stored; {problems}"),
        ("history", f"{content}, {retention}, {size_mib:,.1f} MiB"),
        ("clients", f"{answer['connected_clients']:,}; {answer['total_events_sent']:,} events sent"),
        ("nodes", f"{answer['connected_publishers']:,} connected"),
        ("tick", f"{answer['tick_late_ms']:,} ms late, {answer['tick_failures']:,} failures"),
    ]


def _publisher_row(publisher: StatsPublisher) -> list[str]:
    """Return the cells of ``_PUBLISHER_COLUMNS`` for one node. Its field ``received`` counts the stored events."""
    stream = "connected" if publisher["connected"] else "disconnected"
    skew = "-" if publisher["skew_ms"] is None else f"{publisher['skew_ms']:,} ms"
    return [
        str(publisher["node"]),
        publisher["name"],
        stream,
        f"{publisher['received']:,}",
        f"{publisher['lost']:,}",
        f"{publisher['invalid']:,}",
        skew,
    ]
