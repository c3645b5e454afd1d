"""The command ``incidents``, which prints what happened in the cluster: once, or with ``--follow`` as it changes."""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from http import HTTPStatus
from typing import Any, cast

import click
import msgspec

from vizd.cli.action_text import silence_text
from vizd.cli.followed_problems import FollowedProblems, Problem
from vizd.cli.incident_text import detail_lines, new_detail_lines, title_line
from vizd.cli.lookup import daemon_now_ms, resolve_at, resolve_span, with_log_length
from vizd.cli.options import CommonOptions, with_reading_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.cli.spreadsheet import INCIDENT_COLUMNS, incident_row, page_cells
from vizd.cli.text import join_sentences
from vizd.cli.times import TIME_TYPE, Time, with_span
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.incidents import ClusterSummary, Incident
from vizd.client.messages import Connected, Disconnected, IncidentUpdate, Summary
from vizd.client.subscription import Subscription
from vizd.messages.limits import MayBeUnrecorded

__all__ = ["incidents"]

_START_IN_NAME = re.compile(r"\A\d{8}T\d{6}Z-")
"""Precedes the id of an archived incident if a newer one has the same id."""


@click.command()
@click.option("--at", type=TIME_TYPE, metavar="TIME", help="as they were then: 18:51, -5m, ISO 8601 or Unix time")
@click.option("--from", "start", type=TIME_TYPE, metavar="TIME", help="only incidents that lasted until then or longer")
@click.option("--to", "end", type=TIME_TYPE, metavar="TIME", help="only incidents that had begun by then")
@click.option("--follow", is_flag=True, help="show open incidents, then each change, until Ctrl-C")
@click.option("--csv", "is_csv", is_flag=True, help="print CSV for a spreadsheet")
@with_reading_options
def incidents(
    options: CommonOptions, at: Time | None, start: Time | None, end: Time | None, follow: bool, is_csv: bool
) -> None:
    """Show what happened in the cluster.

    Open incidents are first, the most severe one before the others. Ended ones follow, the newest first. With
    --from, those in the daemon's archive are included.
    """
    if follow and (at or start or end):
        raise click.UsageError("--follow cannot be used with --at, --from or --to")
    if follow and is_csv:
        raise click.UsageError("--follow cannot be used with --csv")
    columns = INCIDENT_COLUMNS if is_csv else ()
    output = Output(options.is_json, columns)
    if follow:
        run_to_end(_follow_incidents(options, output), is_endless=True)
    else:
        run_to_end(_print_incidents(options, output, start=start, end=end, at=at))


def _print_incident(output: Output, incident: Incident, details: list[str]) -> None:
    """Print an incident as JSON or text.

    :param details: the lines to print below the title. JSON does not use them.
    """
    if output.is_json:
        output.print_json(incident)
    else:
        title = title_line(incident, output.clock.now_ms())
        output.print_incident(title, details, incident["severity"], is_open=incident["open"])


# Without --follow.


async def _print_incidents(
    options: CommonOptions, output: Output, *, start: Time | None, end: Time | None, at: Time | None
) -> None:
    async with options.api() as api:
        from_ms, to_ms = await resolve_span(api, start, end)
        at_ms = await resolve_at(api, at)
        answer = await api.incidents(from_ms=from_ms, to_ms=to_ms, at_ms=at_ms)
        output.warn_if_incomplete(answer)
        pages = await _read_pages(api, answer["incidents"], at_ms) if output.csv_columns else {}
        now_ms = await daemon_now_ms(api)
        has_range = from_ms is not None or to_ms is not None
        count_text = _count_text(len(answer["incidents"]))
        if not (answer["incidents"] or has_range or at):
            count_text = await with_log_length(api, count_text)
    # With --at, the duration of an open incident is counted up to that time, and not up to now.
    if at_ms is not None:
        now_ms = min(at_ms, now_ms)
    output.clock.set(now_ms, is_running=False)

    output.warn_if_stale(answer)
    output.print_csv_header()
    for incident in answer["incidents"]:
        if output.csv_columns:
            output.print_csv_row(incident_row(incident) | pages.get(incident["id"], {}))
        else:
            _print_incident(output, incident, detail_lines(incident))

    if has_range or not answer["incidents"]:
        output.print_message(with_span(count_text, from_ms, to_ms))
    # With this field, even an empty one, the archive may have answered for a range outside the log.
    if "unrecorded" in answer:
        output.warn_if_unrecorded(answer)
    else:
        output.warn_if_outside_history(answer)
    # The summary is about one instant, so it does not belong to a time range.
    if not has_range:
        _print_summary(output, answer["summary"])


async def _read_pages(api: Api, listed: Sequence[Incident], at_ms: int | None) -> dict[str, dict[str, Any]]:
    """Return the ``page_cells`` of each incident whose notifications are recorded, by its id."""
    if not listed:
        return {}
    from_ms = min(incident["from_ms"] for incident in listed)
    answer = await api.notifications(from_ms=from_ms, to_ms=None if at_ms is None else max(from_ms, at_ms))
    items_by_id = defaultdict(list)
    for item in answer["notifications"]:
        items_by_id[item.get("part_of", item["incident"])].append(item)
    not_recorded = set(answer.get("not_recorded", ()))
    return {
        incident["id"]: page_cells(items_by_id[incident["id"]])
        for incident in listed
        if incident["id"] not in not_recorded and incident["from_ms"] >= answer.get("complete_from_ms", 0)
    }


def _count_text(count: int) -> str:
    if count == 0:
        return "no incidents"
    if count == 1:
        return "1 incident"
    return f"{count} incidents"


def _print_summary(output: Output, summary: ClusterSummary) -> None:
    output.print_message(join_sentences(summary["title"], summary["rest"], summary["also"]))
    for silence in summary.get("silences", ()):
        output.print_message(silence_text(silence))


# With --follow.


async def _follow_incidents(options: CommonOptions, output: Output) -> None:
    """Print the open incidents, and then each change. Also report when the daemon stops and resumes storing events."""
    was_stale = False
    async with options.api() as api:
        # The answer is not used. The request makes a wrong address or token fail at once.
        await api.incidents(only_open=True)
        followed = _FollowedIncidents(output, api)
        async with options.subscriber(Subscription(state="none", incidents=True), wait=True) as stream:
            # The events are not needed. A paused stream leaves them out, and still sends incidents.
            await stream.pause()
            async for message in stream:
                match message:
                    case Connected():
                        await followed.connected(message)
                    case IncidentUpdate():
                        followed.receive(_as_problem(cast(Incident, msgspec.structs.asdict(message))))
                    case Summary(stale=stale):
                        if stale and not was_stale:
                            output.print_stale_warning(stale)
                        elif was_stale and not stale:
                            output.print_message("the daemon stores events again")
                        was_stale = bool(stale)
                    case Disconnected():
                        followed.disconnected(message)


def _as_problem(incident: Incident) -> Problem[Incident]:
    id_in_log = _START_IN_NAME.sub("", incident["id"])
    to_ms = None if incident["open"] else incident["to_ms"] or incident["from_ms"]
    return Problem(id_in_log, incident["from_ms"], to_ms, incident)


# In quotes, so that ``vizctl --help`` does not import the declaration.
class _FollowedIncidents(FollowedProblems["Incident"]):
    NOUN = "incidents"

    def print_version(self, problem: Problem[Incident], previous: Problem[Incident] | None) -> None:
        """Print the new lines of a version. As JSON, each version is printed as a whole."""
        incident = problem.fields
        new_lines = new_detail_lines(incident, previous.fields if previous else None)
        if self._output.is_json or new_lines is not None:
            _print_incident(self._output, incident, new_lines or [])

    def print_unknown_end(self, problem: Problem[Incident], seen_ms: int) -> None:
        incident = {**problem.fields, "open": False, "to_ms": seen_ms, "effects": [], "end_unknown": True}
        _print_incident(self._output, cast(Incident, incident), details=[])

    async def request_problems(
        self, from_ms: int, open_ids: Iterable[str]
    ) -> tuple[list[Problem[Incident]], MayBeUnrecorded]:
        answer = await self._api.incidents(from_ms=from_ms)
        problems = [_as_problem(incident) for incident in answer["incidents"]]
        # The list leaves out an incident that was merged into another one.
        for incident_id in set(open_ids).difference(problem.id for problem in problems):
            try:
                merged = await self._api.incident(incident_id)
            except DaemonError as error:
                if error.status != HTTPStatus.NOT_FOUND:
                    raise
            else:
                problems.append(_as_problem(merged["incident"]))
        return problems, answer
