"""The implementation of ``replay``, in its own module because it loads gRPC, which is slow."""

from collections.abc import Iterator
from concurrent.futures import CancelledError
from concurrent.futures import TimeoutError as NotYet
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any, BinaryIO, NoReturn

import click

from vizd.cli.options import CommonOptions, connected_nodes_over_http
from vizd.cli.output import INTERRUPTED, Output, exit_with_error, progress_bar
from vizd.cli.text import file_text, quantity_text
from vizd.cli.times import duration_text
from vizd.client.address import Token
from vizd.client.connected_nodes import NotListed, conflict_message, request_connected_nodes
from vizd.client.credentials import first_token, tls_credentials
from vizd.client.errors import DaemonError
from vizd.incident_file.chunks import NotAnIncident
from vizd.incident_file.reader import IncidentReader, open_source
from vizd.incident_file.replay import CannotReplay, Replay, ReplayResult

__all__ = ["replay_file"]

_MAX_WAIT_S = 0.2
"""The maximum time to wait for the replay at once, because Ctrl-C has no effect during the wait."""


class _CheckedIncident(IncidentReader):
    """An incident file whose nodes must not be connected. They are checked before anything is published.

    :ivar connected: the nodes that are connected to ``target``.
    """

    def __init__(self, file: BinaryIO, target: str) -> None:
        super().__init__(file)
        self._target = target
        self.connected: dict[int, str] = {}

    def items(self) -> Iterator[tuple[str, Any]]:
        """See ``IncidentReader``.

        :raises CannotReplay: a node in the file is connected.
        """
        for kind, item in super().items():
            if kind == "coverage":
                self._check({each["node"] for each in item["nodes"]})
            elif kind == "state":  # These checks are for a file whose coverage is damaged.
                self._check({item["node"]})
            elif kind == "window":
                self._check({each["node"] for each in item["events"]})
            yield kind, item

    def _check(self, nodes: set[int]) -> None:
        if conflict := conflict_message(self._target, self.connected, nodes):
            raise CannotReplay(f"{conflict}: use another daemon, or --force")


def replay_file(
    options: CommonOptions,
    file: str,
    target: str,
    speed: float | None,
    keep_times: bool,
    force: bool,
    publish_token_file: Path | None,
) -> NoReturn:
    """Replay a file, print the result, and exit.

    :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
    :param speed: see ``Replay``.
    :param force: publish also as nodes that are connected.
    :param publish_token_file: has the token for ``target``; ``None``: that of ``options``.
    """
    try:
        token = partial(first_token, publish_token_file) if publish_token_file else options.token()
        credentials = None if options.ca is None else tls_credentials(options.ca)
        with open_source(file) as source:
            incident = _CheckedIncident(source, target)
            incident.check()  # A wrong file is reported first, also if there is no daemon.
            incident.connected = {} if force else _connected_nodes(options, target, token, credentials)
            with progress_bar() as tell:

                def progress(at_ms: int) -> None:
                    header = incident.header
                    tell(at_ms, header.get("from_ms", at_ms), header.get("to_ms") or header.get("at_ms", at_ms))

                player = Replay(
                    incident, target, speed=speed, shift=not keep_times, token=token, credentials=credentials,
                    progress=progress,
                )  # fmt: skip
                status = _run_replay(player)
    except KeyboardInterrupt:
        raise SystemExit(INTERRUPTED) from None
    except OSError as why:
        exit_with_error(f"{file_text(file)} cannot be read: {why.strerror or why}")
    except NotAnIncident as why:
        exit_with_error(f"{file_text(file)}: {why}")
    except (CannotReplay, ValueError) as why:
        exit_with_error(str(why))
    _print_done(Output(options.is_json), player.result, incident, speed)
    for each in incident.damage:
        click.echo(f"vizctl: {file_text(file)}: {each}", err=True)
    raise SystemExit(status or (1 if incident.damage or not player.result.stored else 0))


def _connected_nodes(options: CommonOptions, target: str, token: Token | None, credentials: Any) -> dict[int, str]:
    """Return the names of the connected nodes by their numbers.

    :raises CannotReplay: no daemon answers at ``target``.
    """
    try:
        return request_connected_nodes(target, token, credentials)
    except DaemonError as why:
        raise CannotReplay(f"no daemon at {target} accepted a stream ({why})") from None
    except NotListed as why:
        connected = connected_nodes_over_http(options, target)
        if connected is None:
            click.echo(f"vizctl: warning: {why}: update the daemon, or give vizctl its --url", err=True)
        return connected or {}


def _run_replay(player: Replay) -> int:
    """Return the exit status: 0 if the replay was complete."""
    playing = player.start()
    try:
        while True:
            try:
                playing.result(_MAX_WAIT_S)
                return 0
            except NotYet:
                continue
    except (KeyboardInterrupt, CancelledError):
        playing.cancel()
        return INTERRUPTED
    finally:
        player.close()


def _print_done(output: Output, result: ReplayResult, incident: IncidentReader, speed: float | None) -> None:
    if output.is_json:
        output.print_json(asdict(result) | {"damage": incident.damage})
        return
    done = f"{quantity_text(result.events, 'event')} in {quantity_text(result.windows, 'window')}"
    output.print_message(done if result.stored else f"{done}, not all stored")
    if result.behind_s >= 1 and speed:
        output.print_message(f"the speed could not be kept: up to {duration_text(result.behind_s * 1_000)} late")
    if result.skipped:
        output.print_message(
            f"skipped: {quantity_text(result.skipped, 'event')} of a type or kind that this version does not know"
        )
