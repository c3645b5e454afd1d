"""The command ``silence``, with which an operator suppresses notifications during planned work."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from vizd.cli.grpc_options import (
    grpc_target,
    operator_access,
    with_client_certificate,
    with_grpc_target,
    with_publish_token,
)
from vizd.cli.incident_text import silence_text
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output
from vizd.cli.running import exit_with_error
from vizd.cli.times import UNITS_MS, AmbiguousUnit, parse_duration_ms
from vizd.client.errors import DaemonError
from vizd.events.selection import split_list
from vizd.util.printable import escape_unprintable

if TYPE_CHECKING:
    from vizd.wire.vizd_pb2 import BeginSilenceResponse

__all__ = ["silence"]

_OFF = "off"
"""In place of a duration, this word ends all silences."""
_LONGEST_DAYS = 7
_DURATIONS_MS = range(UNITS_MS["s"], _LONGEST_DAYS * UNITS_MS["d"] + 1)
"""The durations that the daemon accepts."""
_MAX_QUOTE_LENGTH = 60
"""An error message quotes at most this many characters of an invalid duration."""


@click.command()
@click.argument("duration", metavar="DURATION|off")
@click.argument("nodes", metavar="[NODE]...", nargs=-1)
@click.option("--reason", default="", metavar="TEXT", help="why; everybody who looks at the cluster sees it")
@with_grpc_target
@with_publish_token
@with_client_certificate
@with_common_options
def silence(
    options: CommonOptions,
    duration: str,
    nodes: tuple[str, ...],
    reason: str,
    target: str,
    publish_token_file: Path | None,
    tls_cert: Path | None,
    tls_key: Path | None,
) -> None:
    """Send no notifications during planned work, or end all silences.

    DURATION is such as 30m, 2h or 1h30m, and at most 7d. NODE is a number, name or label. Without one, the silence is
    for the whole cluster. A silence for nodes never hides a stop of writes.
    """
    # Imported here because it loads gRPC, which is slow.
    from vizd.client.operator_requests import request_end_of_silences, request_silence

    output = Output(options.is_json)
    if duration == _OFF:
        if nodes or reason:
            raise click.UsageError(
                "off ends all silences, and takes no NODE or --reason; to end one, replace it with 1s"
            )
        with _exit_on_errors():
            token, credentials = operator_access(options, publish_token_file, tls_cert, tls_key)
            ended_count = request_end_of_silences(grpc_target(options, target), token, credentials)
        _print_ended(output, ended_count)
    else:
        duration_ms = _parse_duration(duration)
        with _exit_on_errors():
            token, credentials = operator_access(options, publish_token_file, tls_cert, tls_key)
            target = grpc_target(options, target)
            request = partial(
                request_silence, target, duration_ms=duration_ms, reason=reason, token=token, credentials=credentials
            )
            try:
                started = request(nodes=nodes)
            except DaemonError:
                # A name may contain a comma. So an argument is a list only if the daemon has no such node.
                if not any("," in each for each in nodes):
                    raise
                started = request(nodes=_split_lists(nodes))
        _print_started(output, started, reason)


def _split_lists(arguments: tuple[str, ...]) -> tuple[str, ...]:
    """Return the nodes of arguments such as ``db-1,db-2``."""
    nodes = tuple(node for argument in arguments for node in split_list(argument))
    # No node at all would mean the whole cluster.
    return nodes or arguments


def _parse_duration(text: str) -> int:
    """Return a duration such as ``1h30m`` in milliseconds.

    :raises click.UsageError: it has another form, or is too short or too long.
    """
    quote = repr(text[:_MAX_QUOTE_LENGTH])
    try:
        duration_ms = parse_duration_ms(text)
    except AmbiguousUnit as error:
        raise click.UsageError(f"{quote}: {error}") from None
    if duration_ms is None:
        raise click.UsageError(
            f"{quote} is not a duration: begin with one such as 30m, 2h or 1h30m (s, m, h, d), or off"
        )
    if duration_ms not in _DURATIONS_MS:
        raise click.UsageError(f"{quote}: a silence lasts from 1s to {_LONGEST_DAYS}d")
    return duration_ms


@contextmanager
def _exit_on_errors() -> Iterator[None]:
    """Turn the errors of a request into a message and the exit status 1."""
    try:
        yield
    except UnicodeError:
        # Protobuf refuses an argument whose bytes Python could not decode.
        exit_with_error("NODE or --reason is not valid text in the encoding of this terminal")
    except (DaemonError, ValueError) as error:
        exit_with_error(str(error))


def _print_started(output: Output, started: "BeginSilenceResponse", reason: str) -> None:
    """Print the new silence, with the same fields or the same sentence as ``vizctl status`` does."""
    fields = {
        "nodes": list(started.nodes),
        "about": ", ".join(started.labels),
        "from_ms": started.from_ms,
        "until_ms": started.until_ms,
        "reason": reason.strip(),
    }
    if output.is_json:
        output.print_json(fields)
    else:
        click.echo(escape_unprintable(silence_text(fields)))


def _print_ended(output: Output, count: int) -> None:
    if output.is_json:
        output.print_json({"ended": count})
    elif count == 0:
        click.echo("There was no silence.")
    elif count == 1:
        click.echo("The silence has ended.")
    else:
        click.echo(f"{count} silences have ended.")
