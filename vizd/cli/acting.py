"""What the commands of operators have in common: which port they use, their durations, and their errors.

A daemon with operators accepts actions only by HTTP, and one without them only by gRPC.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus

import click

from vizd.cli.grpc_options import has_grpc_target
from vizd.cli.options import CommonOptions
from vizd.cli.running import exit_with_error
from vizd.cli.times import UNITS_MS, AmbiguousUnit, parse_duration_ms
from vizd.client.actions import ActionClient
from vizd.client.errors import DaemonError
from vizd.util.printable import escape_unprintable

__all__ = [
    "OFF",
    "check_texts",
    "exit_on_errors",
    "parse_action_duration",
    "print_line",
    "require_operator",
    "uses_http",
]

OFF = "off"
"""In place of the first argument, this word ends what the command starts."""
_LONGEST_DAYS = 7
_DURATIONS_MS = range(UNITS_MS["s"], _LONGEST_DAYS * UNITS_MS["d"] + 1)
"""The durations that the daemon accepts."""
_MAX_QUOTE_LENGTH = 60
"""An error message quotes at most this many characters of an invalid duration."""


def uses_http(options: CommonOptions) -> bool:
    """Return whether an action that both ports have goes to ``--url``. Exit if a stated one can't be asked."""
    if has_grpc_target():
        return False
    try:
        return asyncio.run(_has_operators(options))
    except (DaemonError, ValueError) as error:
        if options.has_url:
            exit_with_error(f"{error}; for a daemon without operators, you can give its gRPC port as --grpc HOST:PORT")
        # The user may have a token only for the gRPC port. If that is the wrong one, its refusal says so.
        return False


async def _has_operators(options: CommonOptions) -> bool:
    async with options.api() as api:
        operator = await ActionClient(api).operator()
    return bool(operator.get("has_operators"))


async def require_operator(client: ActionClient, what: str) -> str:
    """Return the name of the caller.

    :param what: needs an operator, such as "--start".
    :raises DaemonError: the caller is none.
    """
    need = f"{what} needs a daemon with --operator-token-file, and a token of that file in --token-file"
    try:
        operator = await client.operator()
    except DaemonError as error:
        if error.status not in (HTTPStatus.UNAUTHORIZED, HTTPStatus.NOT_FOUND):
            raise
        raise DaemonError(f"{need}: {error}") from None
    name = operator.get("name")
    if name is None:
        problem = "you are only a viewer" if operator.get("has_operators") else "this one has no operators"
        raise DaemonError(f"{need}: {problem}")
    return name


def parse_action_duration(text: str, subject: str, advice: str) -> int:
    """Return a duration such as ``1h30m`` in milliseconds.

    :param subject: what lasts so long, such as "a silence".
    :param advice: for a text that is no duration.
    :raises click.UsageError: it has another form, or is too short or too long.
    """
    quote = repr(text[:_MAX_QUOTE_LENGTH])
    try:
        duration_ms = parse_duration_ms(text)
    except AmbiguousUnit as error:
        raise click.UsageError(f"{quote}: {error}") from None
    if duration_ms is None:
        raise click.UsageError(f"{quote} is not a duration: {advice}")
    if duration_ms not in _DURATIONS_MS:
        raise click.UsageError(f"{quote}: {subject} lasts from 1s to {_LONGEST_DAYS}d")
    return duration_ms


def check_texts(names: str, *texts: str) -> None:
    """Exit if Python could not decode one of some arguments, which the usage calls ``names``."""
    try:
        "".join(texts).encode()
    except UnicodeError:
        exit_with_error(f"{names} is not valid text in the encoding of this terminal")


def print_line(line: str) -> None:
    """Print a line that can contain names and notes."""
    click.echo(escape_unprintable(line))


@contextmanager
def exit_on_errors() -> Iterator[None]:
    """Turn the errors of a gRPC request into a message and the exit status 1."""
    try:
        yield
    except (DaemonError, ValueError) as error:
        exit_with_error(str(error))
