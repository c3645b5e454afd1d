"""The options that several commands have: the daemon, credentials, the output and filters.

They can be before or after the command. If an option is in both places, the one after the command is used.
"""

import asyncio
import functools
import os
import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import click
from click.core import ParameterSource
from click.shell_completion import CompletionItem

from vizd.cli.lookup import Filter
from vizd.client.address import Token
from vizd.client.api import Api
from vizd.client.credentials import first_token, tls_credentials
from vizd.client.errors import DaemonError
from vizd.client.subscriber import Subscriber
from vizd.client.subscription import Subscription
from vizd.events.catalogue import TYPES, TYPES_BY_NAME

if TYPE_CHECKING:  # gRPC loads slowly, and few commands need it.
    import grpc

__all__ = [
    "check_grpc_host",
    "with_grpc_target",
    "CommonOptions",
    "with_common_options",
    "common_options",
    "store_options",
    "with_filter_options",
    "connected_nodes_over_http",
    "operator_access",
    "with_client_certificate",
    "with_publish_token",
    "with_publishing_options",
]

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


class _List(click.ParamType):  # type: ignore[type-arg] # Only generic since click 8.2.
    """Items with commas between them."""

    name = "list"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> list[Any]:
        try:
            return [self.convert_item(part.strip()) for part in str(value).split(",")]
        except ValueError as why:
            self.fail(f"{why}, with commas between them", param, ctx)

    def convert_item(self, text: str) -> Any:
        if not text:
            raise ValueError("a node is empty: use names or numbers")
        return text


class _Shards(_List):
    def convert_item(self, text: str) -> int:
        found = re.fullmatch(r"(?:s|shard[ -]?)?0*([0-9]{1,10})", text.lower())
        if not found or int(found[1]) >= 2**32:
            raise ValueError(f"{text!r} is not a shard: use numbers such as 2 or s2")
        return int(found[1])


class _Types(_List):
    def convert_item(self, text: str) -> str:
        found = (TYPES_BY_NAME | {each.label.lower(): each for each in TYPES}).get(text.lower())
        if found is None:
            raise ValueError(f"{text!r} is not an event type: use {', '.join(each.name for each in TYPES)}")
        return found.name

    def shell_complete(self, ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
        before, comma, begun = incomplete.rpartition(",")
        names = (each.name.lower() for each in TYPES)
        return [CompletionItem(f"{before}{comma}{name}") for name in names if name.startswith(begun.lower())]


def with_filter_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options to ``command``, as the parameter ``typed``, a ``Filter``. Repeated options are joined."""

    @functools.wraps(command)
    def with_options(*arguments: Any, **values: Any) -> Any:
        typed = Filter(*([*chain.from_iterable(values.pop(name))] for name in Filter._fields))
        return command(*arguments, typed=typed, **values)

    for name, kind, metavar, text in (
        ("--shards", _Shards(), "N,..", "only events of these shards"),
        ("--types", _Types(), "TYPE,..", "event types, such as raft,swim"),
        ("--nodes", _List(), "NODE,..", "only events about these nodes, by name or number"),
    ):
        with_options = click.option(name, type=kind, multiple=True, metavar=metavar, help=text)(with_options)
    return with_options


HTTP_PORT = 9090


def with_publishing_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the parameters ``force`` and ``publish_token_file`` to ``command``."""
    force = click.option("--force", is_flag=True, help="publish even if the same nodes are connected, and replace them")
    return force(with_publish_token(command))


def with_publish_token(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the parameter ``publish_token_file`` to ``command``."""
    token = click.option(
        "--publish-token-file",
        type=click.Path(path_type=Path, dir_okay=False),
        metavar="FILE",
        help="file with the token for the gRPC port, if it is not the one in --token-file",
    )
    return token(command)


def with_grpc_target(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the parameter ``target`` to ``command``, which has to call ``check_grpc_host``."""
    target = click.option(
        "--grpc",
        "target",
        default="127.0.0.1:9091",
        show_default=True,
        metavar="HOST:PORT",
        help="gRPC port of the daemon",
    )
    return target(command)


def with_client_certificate(command: Callable[..., Any]) -> Callable[..., Any]:
    """Add the parameters ``tls_cert`` and ``tls_key`` to ``command``."""
    file = click.Path(path_type=Path, dir_okay=False)
    certificate = click.option(
        "--tls-cert", type=file, metavar="FILE", help="PEM file with a certificate for NODE, if the daemon requires one"
    )
    key = click.option("--tls-key", type=file, metavar="FILE", help="PEM file with the key of --tls-cert")
    return certificate(key(command))


def operator_access(
    options: CommonOptions, publish_token_file: Path | None, tls_cert: Path | None, tls_key: Path | None
) -> tuple[Token | None, "grpc.ChannelCredentials | None"]:
    """Return the token and the credentials for an operator's call to the gRPC port.

    :raises click.UsageError: the options contradict each other.
    :raises ValueError: a file can't be used.
    """
    if (tls_cert or tls_key) and not options.ca:
        raise click.UsageError("--tls-cert and --tls-key need --ca")
    check_grpc_host(options)
    token = partial(first_token, publish_token_file) if publish_token_file else options.token()
    credentials = tls_credentials(options.ca, tls_cert, tls_key) if options.ca else None
    return token, credentials


def check_grpc_host(options: CommonOptions) -> None:
    """Refuse to use the gRPC port of this machine while ``--url`` names another one."""
    context = click.get_current_context()
    if not options.has_url or context.get_parameter_source("target") is not ParameterSource.DEFAULT:
        return
    try:
        host = urlsplit(options.url if "//" in options.url else f"//{options.url}").hostname
    except ValueError:
        host = None
    if host not in ("127.0.0.1", "localhost", "::1"):
        raise click.UsageError(
            f"{context.info_name} does not use --url: give the gRPC port of that daemon as --grpc HOST:PORT"
        )


def connected_nodes_over_http(options: CommonOptions, target: str) -> dict[int, str] | None:
    """Return the names of the connected nodes by their numbers; ``None`` if the HTTP port is not found.

    :param target: the gRPC port of the daemon, such as ``127.0.0.1:9091``. Without ``--url``, its HTTP port is looked
        for on the same host, with the default number.
    """
    host, _, port = target.rpartition(":")
    if not options.has_url:
        options = replace(options, url=f"http{'s' if options.ca else ''}://{host}:{HTTP_PORT}")

    async def request() -> dict[int, str] | None:
        async with options.api() as api:
            if not options.has_url and str((await api.stats())["grpc"]["port"]) != port:
                return None  # It is another daemon on this host.
            return {each["node"]: each["name"] for each in (await api.coverage())["nodes"] if each["connected"]}

    try:
        return asyncio.run(request())
    except (DaemonError, ValueError, LookupError, TypeError):  # The last two: it is another program.
        return None
