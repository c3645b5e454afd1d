"""The options that all commands have: the address of the daemon, the credentials for it, and the form of the output.

They can be before or after the command, so both ``vizctl`` itself and each command declare them. A value after the
command has the highest priority, one before the command is next, and an environment variable is last.
"""

import functools
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from vizd.cli.credential_file import CREDENTIAL_FILE
from vizd.cli.running import note_asked_daemon
from vizd.client.api import Api
from vizd.client.credentials import Token, first_token
from vizd.client.subscriber import Subscriber
from vizd.client.subscription import Subscription

__all__ = ["Command", "CommonOptions", "store_options", "with_common_options", "with_group_options"]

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
    """

    url: str = DEFAULT_URL
    has_url: bool = False
    token_file: Path | None = None
    ca: Path | None = None
    is_json: bool = False

    def api(self, *, reports_waiting: bool = True) -> Api:
        """Return a client for HTTP requests.

        :param reports_waiting: say once on standard error that the daemon lets a request wait.
        :raises ValueError: an option is invalid.
        """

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
        return Subscriber(self.url, subscription, token=self.token(), ca=self.ca, wait=wait)

    def token(self) -> Token | None:
        """Return a function that reads the token from its file each time it is needed; ``None`` without such a file."""
        if self.token_file is None:
            return None
        return functools.partial(first_token, self.token_file)


def with_group_options(group: Command) -> Command:
    """Add the common options to ``vizctl`` itself, which has to pass their values to ``store_options``."""
    return _add_options(group, _VARIABLES)


def store_options(context: click.Context, values: Mapping[str, Any]) -> None:
    """Keep the options that are before the command, for ``with_common_options``."""
    context.obj = {name: value for name, value in values.items() if value is not None}


def with_common_options(command: Command) -> Command:
    """Add the common options to ``command``. Its first parameter receives them as ``CommonOptions``."""

    @click.pass_context
    @functools.wraps(command)
    def run_with_options(context: click.Context, /, **values: Any) -> Any:
        # ``store_options`` has put the values from before the command here.
        given = dict(context.obj or {})
        for name in ("url", "token_file", "ca", "is_json"):
            value = values.pop(name)
            if value is not None:
                given[name] = value
        options = CommonOptions(has_url="url" in given, **given)
        return command(options, **values)

    # Only ``vizctl`` itself reads the environment. If the command did, a variable would override an option before it.
    return _add_options(run_with_options, variables={})


def _add_options(command: Command, variables: Mapping[str, str]) -> Command:
    """Add the common options to a command. An option that the user has not given has the value ``None``.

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
