"""The commands ``status`` and ``shards``, which print the verdicts about the cluster and about each shard."""

import shutil
import sys
from http import HTTPStatus
from typing import Any

import click
import msgspec

from vizd.cli.incident_text import silence_text
from vizd.cli.lookup import read_state_without_events, resolve_time
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output, run_to_end
from vizd.cli.table_text import SHARD_COLUMNS, ShardTable, shard_problems, spans_text, state_word
from vizd.cli.text import escape_unprintable, join_sentences
from vizd.cli.times import INSTANT, Time
from vizd.cli.top.model import WATCHED_NOTE, Model
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.incidents import Silence
from vizd.client.messages import Connected, FindingUpdate, Summary

__all__ = ["CANNOT_TELL", "shards", "status"]

CANNOT_TELL = 3
_EXIT_STATUSES = {"well": 0, "warning": 1, "critical": 2}
_WORDS = ("OK", "WARNING", "CRITICAL", "UNKNOWN")


@click.command()
@with_common_options
def status(options: CommonOptions) -> None:
    """Print the summary in one line, for monitoring scripts.

    The exit status is 0 if all is well, 1 for a warning, 2 for a critical problem, and 3 if it is not known.
    """
    exit_status = CANNOT_TELL

    async def work() -> None:
        nonlocal exit_status
        silences: list[Silence] = []
        try:
            async with options.api() as api:
                model = await _read_model(api)
                severity, sentence = await _read_verdict(api, model)
            silences = model.silences
        except (DaemonError, ValueError) as why:
            severity, sentence = "unknown", str(why)
        except (LookupError, TypeError, AttributeError):
            severity, sentence = "unknown", f"{options.url}: the answer is not understood; is this norikv-vizd?"
        exit_status = _EXIT_STATUSES.get(severity, CANNOT_TELL)
        if options.is_json:
            fields = {"status": exit_status, "severity": severity, "verdict": sentence}
            Output(True).print_json(fields | {"silences": silences} if silences else fields)
        else:
            line = join_sentences(sentence, *map(silence_text, silences))
            click.echo(f"{_WORDS[exit_status]}: {escape_unprintable(line)}")

    try:
        run_to_end(work())
    except SystemExit as end:  # The status of an error, 1, would mean a warning.
        sys.exit(CANNOT_TELL if end.code == 1 else end.code)
    sys.exit(exit_status)


async def _read_model(api: Api) -> Model:
    """Return a model with enough for its verdict."""
    model = Model()
    model.process_message(Connected(version=""), 0)
    try:
        summary = msgspec.convert((await api.incidents(only_open=True))["summary"], Summary)
        model.summary = msgspec.structs.replace(summary, severity=None) if summary.severity == "info" else summary
    except DaemonError as why:
        if why.status != HTTPStatus.NOT_FOUND:
            raise
        model.update_coverage(await api.coverage())  # The first version has findings, but no summary or statuses.
        model.has_statuses = False
        for finding in (await api.insight())["findings"]:
            if finding["severity"] != "info":
                model.process_message(msgspec.convert(finding, FindingUpdate), 0)
    return model


async def _read_verdict(api: Api, model: Model) -> tuple[str, str]:
    """Return the verdict of ``top``. It is not known if the daemon itself has a problem and sees no other."""
    severity, sentence = model.verdict
    if severity == "well" and (health := await api.health())["status"] != "ok":
        return "unknown", f"The daemon is {health['status']}: {'; '.join(health['reasons'])}"
    return severity, sentence


@click.command()
@click.option(
    "--sort",
    "column",
    type=click.Choice(SHARD_COLUMNS, case_sensitive=False),
    default="writes",
    help="the order of the rows; the worst is first  [writes]",
)
@click.option("--at", type=INSTANT, metavar="TIME", help="as they were then: 18:51, -5m, ISO 8601 or Unix time  [now]")
@with_common_options
def shards(options: CommonOptions, column: str, at: Time | None) -> None:
    """Show each shard with its leader, replicas, elections, fsync p99, stalls and heat."""
    output = Output(options.is_json)

    async def work() -> None:
        async with options.api() as api:
            at_ms = await resolve_time(api, at)
            answer = await _read_shards(output, api, at_ms)
            nodes = (await read_state_without_events(api, at_ms)).get("nodes", ())
            incidents = (await api.incidents(at_ms=at_ms, only_open=True))["incidents"]
        output.print_stale(answer)
        table = ShardTable(
            {each["node"]: label for each in nodes if (label := each.get("label") or each["name"])},
            {each["node"]: state_word(each.get("verdict", each["state"])) for each in nodes},
            shard_problems(incidents),
        )
        rows = table.sort(answer["shards"], column)
        if options.is_json:
            for row in rows:
                output.print_json(row)
        elif rows:
            width = shutil.get_terminal_size().columns if sys.stdout.isatty() else sys.maxsize
            for line in table.lines(rows, width, column):
                style = str(line.style)
                click.secho(line.plain, bold=style == "bold" or None, fg=None if style == "bold" else style or None)
            spans = f"; {spans_text(answer)}" if "to_ms" in answer else ""
            output.print_message(f"{len(rows):,} shard{'s' * (len(rows) > 1)}{spans}")
        else:
            output.print_message("no node has reported a shard")
        if any(each.get("watched") for each in nodes):
            output.print_message(WATCHED_NOTE.format(url=api.address.url))

    run_to_end(work())


async def _read_shards(output: Output, api: Api, at_ms: int | None) -> dict[str, Any]:
    """Return ``/api/shards``, or the statuses of the shards if an older daemon has at least these."""
    try:
        return await api.shards(at_ms=at_ms)
    except DaemonError as older:
        if older.status != HTTPStatus.NOT_FOUND:
            raise
        try:
            statuses = (await api.cluster(to_ms=at_ms))["statuses"]
        except DaemonError:
            raise older from None
    output.print_warning("this norikv-vizd is an older version, which knows only the leaders of shards")
    return {"shards": [each for each in statuses if "shard" in each]}
