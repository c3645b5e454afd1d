"""The command ``notify-test``."""

import secrets
import sys
from pathlib import Path

import click

from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output, exit_with_error

__all__ = ["notify_test"]


@click.command("notify-test")
@click.argument("file")
@with_common_options
def notify_test(options: CommonOptions, file: str) -> None:
    """Send a sample notification to each URL in FILE, the daemon's --notify-file.

    It is sent from this machine, and needs no daemon. A pager rings.
    """
    from vizd.notify.notice import Message  # Imported here because Apprise is slow to load.
    from vizd.notify.receivers import read_receivers

    try:
        receivers = read_receivers(Path(file))
    except ValueError as why:
        exit_with_error(f"FILE is wrong: {why}")  # Without its name, which may be a URL by mistake.
    body = "This is a sample from vizctl notify-test. A real message has the impact, what to do, and a link."
    # A new key each time, because a pager does not ring for an alert that is still open.
    sample = Message("TEST: norikv-vizd can reach you.", body, "failure", f"norikv-vizd-test-{secrets.token_hex(4)}")
    has_failed = False
    for receiver in receivers:
        if receiver.warning:
            click.echo(f"warning: {receiver.warning}", err=True)
        reason = receiver.send(sample)
        has_failed |= reason is not None
        if options.is_json:
            Output(True).print_json({"line": receiver.line, "service": receiver.service, "error": reason})
        else:
            click.echo(f"{receiver}: {'sent' if reason is None else f'failed: {reason}'}")
    if has_failed:
        sys.exit(1)
