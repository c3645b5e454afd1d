"""The options that all commands have: the address of the daemon, the credentials and the output format.

They can be before or after the command. If an option is in both places, the one after the command is used.
"""

import functools
import os
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import click

from vizd.client.address import Token
from vizd.client.api import Api
from vizd.client.credentials import first_token
from vizd.client.subscriber import Subscriber
from vizd.client.subscription import Subscription

__all__ = ["CommonOptions", "with_common_options", "common_options", "store_options"]

DEFAULT_URL = "http://127.0.0.1:9090"


@dataclass(frozen=True, slots=True)
class CommonOptions:
    """The values of the common options.

    :ivar has_url: whether ``url`` was given, as an option or in the environment.
    :ivar is_json: print JSON, one item per line.
    """

    url: str = DEFAULT_URL
    has_url: bool = False
    token_file: Path | None = None
    ca: Path | None = None
    is_json: bool = False

    def api(self) -> Api:
        """Return a client for HTTP requests.

        :raises ValueError: an option is invalid.
        """
        return Api(self.url, token=self.token(), ca=self.ca)

    def subscriber(self, subscription: Subscription) -> Subscriber:
        """Return a client for the live stream.

        :raises ValueError: an option is invalid.
        """
        return Subscriber(self.url, subscription, token=self.token(), ca=self.ca)

    def token(self) -> Token | None:
        """Return a function that reads the token file, because the file can change between two connections."""
        return None if self.token_file is None else partial(first_token, self.token_file)


def _disable_colours(context: click.Context, _option: click.Parameter, is_requested: bool) -> None:
    """Disable colours in this command and in its parents."""
    at: click.Context | None = context
    while at is not None and (is_requested or os.environ.get("NO_COLOR")):
        at.color = False
        at = at.parent


def common_options(is_group: bool = False) -> list[Callable[[Any], Any]]:
    """Return the decorators of the options. Only the options of the group read environment variables."""
    variables: dict[str, Any] = (
        {"url": "VIZCTL_URL", "token": "VIZCTL_TOKEN_FILE", "ca": "VIZCTL_CA"} if is_group else {}
    )
    file = click.Path(path_type=Path, dir_okay=False)
    return [
        click.option("--url", metavar="URL", envvar=variables.get("url"), help=f"URL of the daemon  [{DEFAULT_URL}]"),
        click.option(
            "--token-file",
            type=file,
            metavar="FILE",
            envvar=variables.get("token"),
            help="file with tokens; the first one is sent",
        ),
        click.option(
            "--ca",
            type=file,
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


def store_options(context: click.Context, values: dict[str, Any]) -> None:
    """Store the options that are before the command."""
    context.obj = {name: value for name, value in values.items() if value is not None}


def with_common_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the common options to ``command``. Its first parameter receives them as ``CommonOptions``."""

    @click.pass_context
    @functools.wraps(command)
    def with_options(context: click.Context, /, **values: Any) -> Any:
        names = ("url", "token_file", "ca", "is_json")
        after = {name: values.pop(name) for name in names}
        before = context.obj or {}
        given = before | {name: value for name, value in after.items() if value is not None}
        return command(CommonOptions(has_url="url" in given, **given), **values)

    for option in reversed(common_options()):
        with_options = option(with_options)
    return with_options
