"""The command ``silence``, with which an operator suppresses notifications during planned work."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import cast

import click

from vizd.cli.acting import (
    OFF,
    check_texts,
    exit_on_errors,
    parse_action_duration,
    print_line,
    require_operator,
    uses_http,
)
from vizd.cli.action_text import ended_silence_text, listed_silence_text, silence_text
from vizd.cli.grpc_options import (
    OperatorAccess,
    has_grpc_target,
    operator_access,
    with_client_certificate,
    with_grpc_target,
    with_publish_token,
)
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.cli.times import START_TYPE, Time
from vizd.client.actions import ActionClient
from vizd.client.errors import DaemonError
from vizd.client.incidents import Silence

__all__ = ["silence"]

_LIST = "list"
_DURATION_ADVICE = "begin with one such as 30m, 2h or 1h30m (s, m, h, d), or with list or off"


@dataclass(frozen=True, slots=True)
class _Request:
    """The silence that the user asks for."""

    duration_ms: int
    nodes: tuple[str, ...]
    reason: str
    start: Time | None

    @property
    def split_nodes(self) -> tuple[str, ...]:
        """The nodes of arguments such as ``db-1,db-2``. A name may contain a comma, so these are tried second."""
        # An empty part stays, so that the daemon refuses it.
        return tuple(node.strip() for argument in self.nodes for node in argument.split(","))


@click.command()
@click.argument("duration", metavar="DURATION|off")
@click.argument("arguments", metavar="[NODE]...", nargs=-1)
@click.option("--reason", default="", metavar="TEXT", help="why; everybody who looks at the cluster sees it")
@click.option("--start", type=START_TYPE, metavar="TIME", help="begin later: 22:00 (UTC), 2h from now, or ISO 8601")
@click.option("--all", "ends_all", is_flag=True, help="with off: end everybody's silences, also the planned ones")
@with_grpc_target
@with_publish_token
@with_client_certificate
@with_common_options
def silence(
    options: CommonOptions,
    duration: str,
    arguments: tuple[str, ...],
    reason: str,
    start: Time | None,
    ends_all: bool,
    target: str,
    publish_token_file: Path | None,
    tls_cert: Path | None,
    tls_key: Path | None,
) -> None:
    """Send no notifications during planned work, or list or end silences.

    DURATION is such as 30m, 2h or 1h30m, and at most 7d. NODE is a number, name or label. Without one, the silence is
    for the whole cluster. A silence for nodes never hides a stop of writes.

    "silence list" shows the active and the planned ones. "silence off" ends your own active ones, or all on a daemon
    without operators. "silence off ID" ends one of the list.
    """
    check_texts("NODE or --reason", reason, *arguments)
    grpc_access = partial(operator_access, options, target, publish_token_file, tls_cert, tls_key)
    if duration == _LIST:
        if arguments or reason or start or ends_all or has_grpc_target():
            raise click.UsageError("list takes no NODE, --reason, --start, --all or --grpc: it asks --url")
        run_to_end(_print_list(options))
    elif duration == OFF:
        if reason or start or len(arguments) + ends_all > 1 or "" in arguments:
            raise click.UsageError("off takes one ID or --all, and no NODE, --reason or --start")
        _end(options, grpc_access, arguments[0] if arguments else None, ends_all)
    else:
        if ends_all:
            raise click.UsageError("--all belongs to off; for the whole cluster, name no NODE")
        if not all(map(str.strip, arguments)):
            raise click.UsageError("a NODE is empty: give its number, name or label, or none for the whole cluster")
        duration_ms = parse_action_duration(duration, "a silence", _DURATION_ADVICE)
        _begin(options, grpc_access, _Request(duration_ms, arguments, reason, start))


def _refuse_grpc(what: str) -> None:
    if has_grpc_target():
        raise click.UsageError(f"{what} needs a daemon with --operator-token-file, and --url instead of --grpc")


async def _print_list(options: CommonOptions) -> None:
    async with options.api() as api:
        answer = await ActionClient(api).silences()
    output = Output(options.is_json)
    output.warn_if_stale(answer)
    for each in answer["silences"]:
        if output.is_json:
            output.print_json(each)
        else:
            print_line(listed_silence_text(each, answer["at_ms"]))
    if not answer["silences"]:
        output.print_message("no silences")


# Starting.


def _begin(options: CommonOptions, grpc_access: Callable[[], OperatorAccess], request: _Request) -> None:
    if request.start is not None:
        _refuse_grpc("--start")
    if request.start is not None or uses_http(options):
        run_to_end(_begin_by_http(options, request))
    else:
        with exit_on_errors():
            _begin_by_grpc(options, grpc_access(), request)


async def _begin_by_http(options: CommonOptions, request: _Request) -> None:
    async with options.api() as api:
        client = ActionClient(api)
        from_ms = None
        now_ms = None
        if request.start is not None:
            await require_operator(client, "--start")
            now_ms = (await client.silences())["at_ms"]
            from_ms = request.start.resolve(now_ms, after_ms=now_ms)
        begin = partial(client.begin_silence, request.duration_ms, reason=request.reason, from_ms=from_ms)
        try:
            begun = await begin(request.nodes)
        except DaemonError as error:
            if error.status != HTTPStatus.NOT_FOUND or request.split_nodes == request.nodes:
                raise
            begun = await begin(request.split_nodes)
    if options.is_json:
        Output(is_json=True).print_json(begun)
        return
    if now_ms is None or begun["from_ms"] != from_ms:
        # It has started when it was stored.
        now_ms = begun["from_ms"]
    print_line(listed_silence_text(begun, now_ms))
    if "replaced" in begun:
        print_line(f"This replaces: {listed_silence_text(begun['replaced'], now_ms)}")


def _begin_by_grpc(options: CommonOptions, access: OperatorAccess, request: _Request) -> None:
    from vizd.client.operator_requests import request_silence  # Imported here because it loads gRPC, which is slow.

    target, token, credentials = access
    begin = partial(request_silence, target, request.duration_ms, token=token, credentials=credentials)
    try:
        begun = begin(request.nodes, request.reason)
    except DaemonError:
        if request.split_nodes == request.nodes:
            raise
        begun = begin(request.split_nodes, request.reason)
    fields = {
        "nodes": list(begun.nodes),
        "about": ", ".join(begun.labels),
        "from_ms": begun.from_ms,
        "until_ms": begun.until_ms,
        "reason": request.reason.strip(),
    }
    if options.is_json:
        Output(is_json=True).print_json(fields)
    else:
        # A silence that is made through the gRPC port has no owner, and the answer has no id.
        print_line(silence_text(cast(Silence, {**fields, "by": None})))


# Ending.


def _end(
    options: CommonOptions, grpc_access: Callable[[], OperatorAccess], silence_id: str | None, ends_all: bool
) -> None:
    if silence_id is not None:
        _refuse_grpc("off ID")
    if silence_id is not None or uses_http(options):
        run_to_end(_end_by_http(options, silence_id, ends_all))
        return
    # Imported here because it loads gRPC, which is slow.
    from vizd.client.operator_requests import request_end_of_silences

    with exit_on_errors():
        count = request_end_of_silences(*grpc_access())
    if options.is_json:
        Output(is_json=True).print_json({"ended": count})
    else:
        print_line(_ended_text(count) if count else "There was no silence.")


async def _end_by_http(options: CommonOptions, silence_id: str | None, ends_all: bool) -> None:
    async with options.api() as api:
        client = ActionClient(api)
        name = await require_operator(client, "off" if silence_id is None else "off ID")
        listed = await client.silences()
        now_ms = listed["at_ms"]
        if silence_id is not None:
            ended = [await client.end_silence(silence_id)]
        else:
            chosen = [each for each in listed["silences"] if ends_all or _is_own_and_active(each, name, now_ms)]
            ended = await _end_each(client, chosen)
        if not ended and "stale" in listed:
            # The list may lack a silence that another daemon has stored, and that would then stay without a word.
            raise DaemonError(f"no silence has ended: try again later, or at another daemon. {listed['stale']['text']}")
        staying = (await client.silences())["silences"]
    if options.is_json:
        Output(is_json=True).print_json({"ended": len(ended), "silences": staying})
        return
    if ended:
        print_line(_ended_text(len(ended)))
    else:
        print_line("You had no active silence." if staying else "There was no silence.")
    for each in ended:
        print_line(f"Ended: {ended_silence_text(each)}")
    for each in staying:
        print_line(f"Stays: {listed_silence_text(each, now_ms)}")


def _is_own_and_active(each: Silence, name: str, now_ms: int) -> bool:
    # One that was made without operators belongs to all of them.
    return each["by"] in (name, None) and each["from_ms"] <= now_ms


async def _end_each(client: ActionClient, silences: Sequence[Silence]) -> list[Silence]:
    """End silences, and return those that were not over already."""
    ended = []
    for each in silences:
        try:
            ended.append(await client.end_silence(each["id"]))
        except DaemonError as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
    return ended


def _ended_text(count: int) -> str:
    return "The silence has ended." if count == 1 else f"{count} silences have ended."
