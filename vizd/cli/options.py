"""The options that all commands have: the daemon or the file to read, the credentials, and the form of the output.

They can be before or after the command, so both ``vizctl`` itself and each command declare them. A value after the
command has the highest priority, one before the command is next, and an environment variable is last.
"""

import functools
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from vizd.cli.credential_file import CREDENTIAL_FILE
from vizd.cli.running import note_asked_daemon
from vizd.client.api import Api
from vizd.client.credentials import Token, first_token
from vizd.client.subscriber import Subscriber
from vizd.client.subscription import Subscription

if TYPE_CHECKING:
    from vizd.cli.file_source import ServedFile

__all__ = [
    "Command",
    "CommonOptions",
    "store_options",
    "with_common_options",
    "with_file_options",
    "with_group_options",
    "with_reading_options",
]

DEFAULT_URL = "http://127.0.0.1:9090"
_VARIABLES = {"url": "VIZCTL_URL", "token_file": "VIZCTL_TOKEN_FILE", "ca": "VIZCTL_CA"}
"""The environment variable of each option that has one."""

Command = Callable[..., Any]
"""The function of a command, before ``click.command`` is applied to it."""


@dataclass(frozen=True, slots=True)
class CommonOptions:
    """The values of the common options.

    :ivar url: the daemon's HTTP port.
    :ivar has_url: whether ``url`` was given, as an option or in the environment.
    :ivar token_file: a file whose first token is sent to the daemon.
    :ivar ca: PEM file with the CA that signed the daemon's certificate.
    :ivar is_json: whether to print JSON, one item per line.
    :ivar files: the incident files to read instead of a daemon.
    :ivar served: with ``with_reading_options``, the only one of them. ``api`` and ``subscriber`` then connect to it.
    """

    url: str = DEFAULT_URL
    has_url: bool = False
    token_file: Path | None = None
    ca: Path | None = None
    is_json: bool = False
    files: tuple[str, ...] = ()
    served: ServedFile | None = None

    def api(self, *, reports_waiting: bool = True) -> Api:
        """Return a client for HTTP requests.

        :param reports_waiting: say once on standard error that the daemon lets a request wait.
        :raises ValueError: an option is invalid.
        """
        if self.served:
            url, socket_path = self.served.address
            return Api(url, socket_path=socket_path)

        @functools.cache
        def report_once() -> None:
            click.echo("vizctl: waiting for the daemon, which is busy with this or other requests", err=True)

        note_asked_daemon(functools.partial(Api, self.url, token=self.token(), ca=self.ca))
        return Api(self.url, token=self.token(), ca=self.ca, on_wait=report_once if reports_waiting else None)

    def subscriber(self, subscription: Subscription, *, wait: bool = False) -> Subscriber:
        """Return a client for the live stream.

        :param wait: retry if the first connection fails, as after a lost one.
        :raises ValueError: an option is invalid.
        """
        if self.served:
            url, socket_path = self.served.address
            return Subscriber(url, subscription).use_socket(socket_path)
        return Subscriber(self.url, subscription, token=self.token(), ca=self.ca, wait=wait)

    def token(self) -> Token | None:
        """Return a function that reads the token from its file each time it is needed; ``None`` without such a file."""
        if self.token_file is None:
            return None
        return functools.partial(first_token, self.token_file)


def with_group_options(group: Command) -> Command:
    """Add the common options to ``vizctl`` itself, which has to pass their values to ``store_options``."""
    return _add_options(group, _VARIABLES, takes_files=True)


def store_options(context: click.Context, values: Mapping[str, Any]) -> None:
    """Keep the options that are before the command, for ``with_common_options``."""
    context.obj = {name: value for name, value in values.items() if value not in (None, ())}


def with_common_options(command: Command) -> Command:
    """Add the common options to a command that reads no file. Its first parameter receives ``CommonOptions``."""
    return _with_options(command, takes_files=False)


def with_file_options(command: Command) -> Command:
    """As ``with_common_options``, with ``--file``. The command loads the files itself."""
    return _with_options(command, takes_files=True)


def with_reading_options(command: Command) -> Command:
    """As ``with_common_options``, with one ``--file``, which answers the requests of the command as a daemon would."""

    @functools.wraps(command)
    def run_with_served_file(options: CommonOptions, **values: Any) -> Any:
        if not options.files:
            return command(options, **values)
        if len(options.files) > 1:
            raise click.UsageError("this command reads only one --file; sql and summary read several")
        if values.get("follow"):
            raise click.UsageError("--follow cannot be used with --file, which gets no new events")
        from vizd.cli.file_source import ServedFile  # Imported here because it loads the daemon's code, which is slow.

        with ServedFile(options.files[0]) as served:
            return command(replace(options, served=served), **values)

    return with_file_options(run_with_served_file)


def _with_options(command: Command, *, takes_files: bool) -> Command:
    @click.pass_context
    @functools.wraps(command)
    def run_with_options(context: click.Context, /, **values: Any) -> Any:
        # ``store_options`` has put the values from before the command here.
        given = dict(context.obj or {})
        for name in ("url", "token_file", "ca", "is_json"):
            value = values.pop(name)
            if value is not None:
                given[name] = value
        given["files"] = (*given.get("files", ()), *values.pop("files", ()))
        options = CommonOptions(has_url="url" in given, **given)
        if options.files and not takes_files:
            raise click.UsageError(f"--file cannot be used with {context.info_name}")
        if options.files and _is_url_typed(context):
            raise click.UsageError("--file cannot be used with --url")
        return command(options, **values)

    # Only ``vizctl`` itself reads the environment. If the command did, a variable would override an option before it.
    return _add_options(run_with_options, variables={}, takes_files=takes_files)


def _is_url_typed(context: click.Context) -> bool:
    """Return whether ``--url`` is before or after the command. ``--file`` overrides only the variable."""
    sources = (each.get_parameter_source("url") for each in (context, context.find_root()))
    return ParameterSource.COMMANDLINE in sources


def _add_options(command: Command, variables: Mapping[str, str], *, takes_files: bool) -> Command:
    """Add the common options to a command. An option that the user has not given has the value ``None`` or ``()``.

    :param variables: the environment variables to read, by the name of their option.
    """
    options = [
        click.option("--url", metavar="URL", envvar=variables.get("url"), help=f"URL of the daemon  [{DEFAULT_URL}]"),
        click.option(
            "--token-file",
            type=CREDENTIAL_FILE,
            metavar="FILE",
            envvar=variables.get("token_file"),
            help="file with tokens; the first one is sent",
        ),
        click.option(
            "--ca",
            type=CREDENTIAL_FILE,
            metavar="FILE",
            envvar=variables.get("ca"),
            help="PEM file with the CA that signed the daemon's certificate",
        ),
        click.option("--json", "is_json", is_flag=True, default=None, help="print JSON, one item per line"),
        click.option(
            "--no-color",
            is_flag=True,
            expose_value=False,
            callback=_disable_colours,
            help="no colours; or set NO_COLOR",
        ),
    ]
    if takes_files:
        # Click does not check that it is readable: the commands report that themselves.
        path_type = click.Path(dir_okay=False, allow_dash=True, readable=False)
        help_text = "read this incident file instead of a daemon; - is standard input"
        options.insert(1, click.option("--file", "files", type=path_type, multiple=True, help=help_text))
    # The help lists options in the reverse of the order in which they are added.
    for option in reversed(options):
        command = option(command)
    return command


def _disable_colours(context: click.Context, _option: click.Parameter, is_requested: bool) -> None:
    """Disable colours in this command and in its parents, if the option or ``NO_COLOR`` asks for it."""
    if not is_requested and not os.environ.get("NO_COLOR"):
        return
    current: click.Context | None = context
    while current is not None:
        current.color = False
        current = current.parent
