"""The program ``vizctl``. It joins the commands of ``vizd.cli.commands``, and reports errors in their usage."""

import os
import sys
from io import TextIOWrapper
from typing import Any, NoReturn

import click

from vizd import __version__
from vizd.cli.commands.ack import ack
from vizd.cli.commands.availability import availability
from vizd.cli.commands.check import check
from vizd.cli.commands.findings import findings
from vizd.cli.commands.forget import forget
from vizd.cli.commands.history import history
from vizd.cli.commands.incident_files import export, open_command, replay
from vizd.cli.commands.incidents import incidents
from vizd.cli.commands.notifications import notifications
from vizd.cli.commands.notify import notify_test
from vizd.cli.commands.ok_to_stop import ok_to_stop
from vizd.cli.commands.open_shards import open_shards
from vizd.cli.commands.report import report
from vizd.cli.commands.shards import shards
from vizd.cli.commands.silence import silence
from vizd.cli.commands.simulate import simulate
from vizd.cli.commands.sql import sql
from vizd.cli.commands.state import state
from vizd.cli.commands.stats import stats
from vizd.cli.commands.status import ExitStatus, status
from vizd.cli.commands.summary import summary
from vizd.cli.commands.tail import tail
from vizd.cli.commands.top import top
from vizd.cli.commands.watch import watch
from vizd.cli.options import store_options, with_group_options
from vizd.cli.running import INTERRUPTED, exit_with_error, exit_with_output_error
from vizd.util.name_hints import name_hint
from vizd.util.waiting_write import waiting_stream

__all__ = ["main", "vizctl"]

_COMMANDS_BY_JOB = {
    "See the cluster": (top, status, shards, state, findings, tail, stats),
    "Look into the past": (incidents, report, history, notifications, availability),
    "Analyse and test a run": (check, summary, sql, export, open_command),
    "Operate": (ack, silence, ok_to_stop, open_shards, forget, notify_test),
    "Publish events": (watch, simulate, replay),
}
"""All commands, by their heading in the help."""


class _GroupByJob(click.Group):
    """Lists its commands by job, each with the whole first line of its help."""

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        name_width = max(map(len, self.commands))
        for job, commands in _COMMANDS_BY_JOB.items():
            rows = [(str(each.name).ljust(name_width), str(each.help).partition("\n")[0]) for each in commands]
            with formatter.section(job):
                formatter.write_dl(rows)


@click.group(
    cls=_GroupByJob,
    commands=[command for commands in _COMMANDS_BY_JOB.values() for command in commands],
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 110},
)
@click.version_option(__version__, prog_name="vizctl")
@with_group_options
@click.pass_context
def vizctl(context: click.Context, /, **values: Any) -> None:
    """Show the state and the events of a NoriKV cluster, from a norikv-vizd daemon.

    Common options can be before or after the command.
    """
    store_options(context, values)


def main() -> NoReturn:
    """Run ``vizctl``. An invalid option is reported in one line like any other error, without click's usage text."""
    _reopen_closed_streams()
    _prepare_output()
    try:
        # Without its standalone mode, click leaves its exceptions to this function.
        exit_status = vizctl.main(prog_name="vizctl", standalone_mode=False)
    except click.exceptions.NoArgsIsHelpError as help_request:
        help_request.show()
        sys.exit(help_request.exit_code)
    except click.ClickException as error:
        _exit_with_usage_error(error)
    except click.Abort:
        # This is how click reports Ctrl-C.
        sys.exit(INTERRUPTED)
    except OSError as error:
        # The help, and the results that a command prints after ``run_to_end``.
        exit_with_output_error(error, _error_status(1))
    sys.exit(exit_status)


def _reopen_closed_streams() -> None:
    """Give each standard stream that was closed at the start the null device. Otherwise a file would get its number."""
    # Input and output are opened the wrong way round, so that their use fails as with a closed descriptor.
    if sys.stdin is None:
        sys.stdin = os.fdopen(os.open(os.devnull, os.O_WRONLY))
    if sys.stdout is None:
        sys.stdout = waiting_stream(os.fdopen(os.open(os.devnull, os.O_RDONLY), "w", closefd=False))
    if sys.stderr is None:
        sys.stderr = os.fdopen(os.open(os.devnull, os.O_WRONLY), "w")


def _prepare_output() -> None:
    """Make standard output and standard error print any text, and wait for a slow reader."""
    # The name of a node can have characters that the terminal's encoding lacks. Print these as escapes.
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")
    # A stream that has been replaced, as by a caller of ``main``, stays as it is.
    if sys.stdout is sys.__stdout__ and sys.stdout is not None:
        sys.stdout = waiting_stream(sys.stdout)
    if sys.stderr is sys.__stderr__ and sys.stderr is not None:
        sys.stderr = waiting_stream(sys.stderr)


def _exit_with_usage_error(error: click.ClickException) -> NoReturn:
    text = error.format_message()
    if isinstance(error, click.NoSuchOption) and error.ctx:
        # Click's own hint counts the dashes as a similarity, and so offers --json for --since.
        parameters = error.ctx.command.get_params(error.ctx)
        long_options = [name for parameter in parameters for name in parameter.opts if name.startswith("--")]
        hint = name_hint(error.option_name, long_options)
        text = f"no such option {error.option_name!r}: {hint}"
    if isinstance(error, click.UsageError) and error.ctx:
        takes_files = any("--file" in parameter.opts for parameter in error.ctx.command.params)
        if takes_files and text.startswith("Got unexpected extra argument"):
            text += "; to read a file, use --file FILE"
        text += f" (see {error.ctx.command_path} --help)"
    exit_with_error(text, _error_status(error.exit_code))


def _error_status(usual: int) -> int:
    """Return the exit status after an error. For some commands, a script would take the usual one for a verdict."""
    return ExitStatus.UNKNOWN.value if _command_name() in (status.name, check.name, ok_to_stop.name) else usual


def _command_name() -> str | None:
    """Return the first argument that names a command; ``None`` if there is none.

    Click can't be asked for this: after an invalid option, it does not parse the arguments that follow.
    """
    for argument in sys.argv[1:]:
        if argument in vizctl.commands:
            return argument
    return None
