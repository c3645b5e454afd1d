"""The entry point of ``vizctl``. The commands are in other modules, one for each subject."""

import sys
from io import TextIOWrapper
from typing import Any, NoReturn

import click

from vizd import __version__
from vizd.cli.commands.availability import availability
from vizd.cli.commands.cluster import CANNOT_TELL, shards, status
from vizd.cli.commands.events import history, tail
from vizd.cli.commands.forget import forget
from vizd.cli.commands.incident_files import export, open_command, replay
from vizd.cli.commands.incidents import incidents, report
from vizd.cli.commands.notify import notify_test
from vizd.cli.commands.overview import findings, state, stats
from vizd.cli.commands.silence import silence
from vizd.cli.commands.simulate import simulate
from vizd.cli.commands.watch import watch
from vizd.cli.options import common_options, store_options
from vizd.cli.output import INTERRUPTED, exit_with_error
from vizd.cli.top.run import top

__all__ = ["main", "vizctl"]


@click.group(context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 110})
@click.version_option(__version__, prog_name="vizctl")
@click.pass_context
def vizctl(context: click.Context, /, **values: Any) -> None:
    """Show the state and the events of a NoriKV cluster, from a norikv-vizd daemon.

    Common options can be before or after the command.
    """
    store_options(context, values)


for _option in reversed(common_options(is_group=True)):
    vizctl = _option(vizctl)
for _command in (
    top,
    status,
    shards,
    stats,
    state,
    history,
    tail,
    incidents,
    report,
    availability,
    findings,
    export,
    open_command,
    replay,
    simulate,
    watch,
    forget,
    silence,
    notify_test,
):
    vizctl.add_command(_command)


def main() -> NoReturn:
    """Run ``vizctl``. Invalid options are also reported in one line."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")  # Some terminals cannot show all names.
    try:
        sys.exit(vizctl.main(prog_name="vizctl", standalone_mode=False))
    except click.exceptions.NoArgsIsHelpError as help_wanted:
        help_wanted.show()
        sys.exit(help_wanted.exit_code)
    except click.ClickException as why:
        hint = f" (see {why.ctx.command_path} --help)" if isinstance(why, click.UsageError) and why.ctx else ""
        # For monitoring scripts, 2 means a critical problem. An option before the command can be the invalid one.
        is_status = next((each for each in sys.argv[1:] if each in vizctl.commands), None) == status.name
        exit_with_error(f"{why.format_message()}{hint}", CANNOT_TELL if is_status else why.exit_code)
    except click.Abort:
        sys.exit(INTERRUPTED)
