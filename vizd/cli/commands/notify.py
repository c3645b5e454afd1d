"""The command ``notify-test``, which shows whether the daemon's notifications would reach their receivers."""

import secrets
import sys
import time
from pathlib import Path

import click

from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output
from vizd.cli.running import exit_with_error

__all__ = ["notify_test"]

_TITLE = "TEST: norikv-vizd can reach you."
_BODY = "This is a sample from vizctl notify-test. A real message has the impact, what to do, and a link."
_FILLER = " This sentence is repeated to test the length of the longest message."


@click.command("notify-test")
@click.argument("file")
@with_common_options
def notify_test(options: CommonOptions, file: str) -> None:
    """Send a sample notification to each URL in FILE, the daemon's --notify-file.

    It is sent from this machine, and needs no daemon. Each URL gets it, whatever its severity. A pager rings.
    """
    # Imported here because Apprise is slow to load.
    from vizd.diagnosis.notify.message import MAX_MESSAGE_CHARACTERS, sample_message
    from vizd.diagnosis.notify.receivers_file import read_receivers

    try:
        receivers = read_receivers(Path(file), allows_pipe=True)
    except ValueError as error:
        # The message does not quote the argument, in case the user has passed a URL with a secret instead of a file.
        exit_with_error(f"FILE is wrong: {error}")
    # Each test is a new alert, because a pager does not ring again for an alert that is still open.
    alert_key = f"norikv-vizd-test-{secrets.token_hex(4)}"
    body_length = MAX_MESSAGE_CHARACTERS - len(_TITLE)
    filler_count = (body_length - len(_BODY)) // len(_FILLER)
    body = (_BODY + _FILLER * filler_count).ljust(body_length, ".")
    sample = sample_message(_TITLE, body, alert_key, now_ms=time.time_ns() // 1_000_000)
    output = Output(options.is_json)
    has_failed = False
    for receiver in receivers:
        if receiver.warning:
            click.echo(f"warning: {receiver.warning}", err=True)
        error_text = receiver.send(sample)
        if error_text is not None:
            has_failed = True
        if output.is_json:
            fields = {"line": receiver.line, "service": receiver.service, "severity": receiver.severity}
            output.print_json(fields | {"name": receiver.given_name, "error": error_text})
        else:
            result = "sent" if error_text is None else f"failed: {error_text}"
            click.echo(f"{receiver}: {result} [severity: {receiver.severity or 'that of --notify-severity'}]")
    if has_failed:
        sys.exit(1)
