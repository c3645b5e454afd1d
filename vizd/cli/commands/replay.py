"""The implementation of ``replay``: it publishes the events of an incident file to a daemon, as their nodes did.

It has its own module because it loads gRPC, which is slow.
"""

import concurrent.futures
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import BinaryIO, NoReturn

import click
import grpc

from vizd.cli.grpc_options import grpc_credentials, grpc_token
from vizd.cli.options import CommonOptions
from vizd.cli.output import Output
from vizd.cli.progress import UpdateProgress, progress_bar
from vizd.cli.running import INTERRUPTED, exit_with_error
from vizd.cli.text import file_name_text, quantity_text
from vizd.client.connected_nodes import (
    NO_NODES,
    DaemonNodes,
    ListingNotOffered,
    conflict_message,
    request_connected_nodes,
)
from vizd.client.credentials import Token
from vizd.client.errors import DaemonError
from vizd.client.tls_advice import VIZCTL_TERMS_WITHOUT_CERTIFICATE
from vizd.incident_file.chunks import NotAnIncident
from vizd.incident_file.reader import IncidentReader, Item, open_source
from vizd.incident_file.replay import CannotReplay, Replay, ReplayResult, publishing_node
from vizd.util.time_units import two_units_text

__all__ = ["replay_file"]

_MAX_WAIT_S = 0.2
"""The main thread waits for the replay in steps of this length, because Ctrl-C has no effect during a wait."""


class _CheckedIncident(IncidentReader):
    """Reads an incident file, and refuses the items of protected nodes."""

    def __init__(self, file: BinaryIO, target: str) -> None:
        """:param target: the daemon's gRPC port, for the error message."""
        super().__init__(file)
        self._target = target
        self._protected = NO_NODES

    def protect(self, daemon_nodes: DaemonNodes) -> None:
        """Refuse the items of connected nodes, which a replay would replace; and all if the log has real nodes."""
        self._protected = daemon_nodes

    def items(self) -> Iterator[Item]:
        """Yield the items of the file, as ``IncidentReader`` does.

        :raises CannotReplay: a node in the file is protected.
        """
        for kind, item in super().items():
            # The coverage is early in the file, and lists all nodes. The other checks matter if it is damaged.
            if kind == "coverage":
                self._refuse_protected(node["node"] for node in item["nodes"])
            elif kind == "state":
                self._refuse_protected([publishing_node(item)])
            elif kind == "window":
                self._refuse_protected(publishing_node(event) for event in item["events"])
            yield kind, item

    def _refuse_protected(self, nodes: Iterable[int | None]) -> None:
        # The replay skips the events that name no node.
        named_nodes = {node for node in nodes if node is not None}
        conflict = conflict_message(self._target, self._protected, named_nodes)
        if conflict is not None:
            raise CannotReplay(conflict)


def replay_file(
    options: CommonOptions,
    name: str,
    *,
    target: str,
    speed: float | None,
    keep_times: bool,
    force: bool,
    publish_token_file: Path | None,
) -> NoReturn:
    """Replay a file, print the result, and exit: with 0 only if the file is undamaged and all its events are stored.

    :param name: the file to read; ``-`` is standard input.
    :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
    :param speed: a multiple of real time; ``None``: as fast as the daemon accepts.
    :param keep_times: keep the times of the events. Otherwise the incident starts now.
    :param force: publish even to the log of real nodes, and as nodes that are connected, which replaces them.
    :param publish_token_file: the file with the token for the gRPC port; ``None``: use ``options.token_file``.
    """
    with _exit_on_errors(name):
        token = grpc_token(options, publish_token_file)
        credentials = grpc_credentials(options)
        with open_source(name) as source:
            incident = _CheckedIncident(source, target)
            # The file is checked first, so that a wrong one is reported even if there is no daemon.
            incident.check()
            if not force:
                incident.protect(_connected_nodes(target, token, credentials))
            with progress_bar() as update_bar:
                replay = Replay(
                    incident,
                    target,
                    speed=speed,
                    shift=not keep_times,
                    is_forced=force,
                    token=token,
                    credentials=credentials,
                    tls_terms=VIZCTL_TERMS_WITHOUT_CERTIFICATE,
                    progress=partial(_show_progress, update_bar, incident),
                )
                has_finished = _run_replay(replay)
    _print_result(Output(options.is_json), replay.result, incident, speed)
    for damage in incident.damage:
        click.echo(f"vizctl: {file_name_text(name)}: {damage}", err=True)
    if not has_finished:
        sys.exit(INTERRUPTED)
    if incident.damage or not replay.result.stored:
        sys.exit(1)
    sys.exit(0)


@contextmanager
def _exit_on_errors(name: str) -> Iterator[None]:
    """Turn the errors of a replay of this file into a message and an exit status."""
    try:
        yield
    except KeyboardInterrupt:
        sys.exit(INTERRUPTED)
    except OSError as error:
        exit_with_error(f"{file_name_text(name)} cannot be read: {error.strerror or error}")
    except NotAnIncident as error:
        exit_with_error(f"{file_name_text(name)}: {error}")
    except (CannotReplay, ValueError) as error:
        exit_with_error(str(error))


def _connected_nodes(target: str, token: Token | None, credentials: grpc.ChannelCredentials | None) -> DaemonNodes:
    """Return the nodes of the daemon.

    If a proxy does not pass on the request, this prints a warning and returns no nodes.

    :raises CannotReplay: no daemon answers at ``target``, or it refuses the token.
    """
    try:
        return request_connected_nodes(target, token, credentials, tls_terms=VIZCTL_TERMS_WITHOUT_CERTIFICATE)
    except DaemonError as error:
        raise CannotReplay(f"no daemon at {target} accepted a stream ({error})") from None
    except ListingNotOffered as error:
        click.echo(f"vizctl: warning: {error}", err=True)
        return NO_NODES


def _show_progress(update_bar: UpdateProgress, incident: IncidentReader, reached_ms: int) -> None:
    """Move the progress bar. If the header of a damaged file is missing, the span shrinks to ``reached_ms``."""
    header = incident.header
    from_ms = header.get("from_ms", reached_ms)
    # An export that was requested without an end has no ``to_ms``. It ends when it was made, at ``at_ms``.
    to_ms = header.get("to_ms") or header.get("at_ms", reached_ms)
    update_bar(reached_ms, from_ms, to_ms)


def _run_replay(replay: Replay) -> bool:
    """Run a replay, and return whether it has reached the end of its file. Ctrl-C ends it earlier.

    An error of the replay is raised here.
    """
    running = replay.start()
    try:
        while not running.done():
            concurrent.futures.wait([running], timeout=_MAX_WAIT_S)
        running.result()
    except KeyboardInterrupt, concurrent.futures.CancelledError:
        running.cancel()
        return False
    finally:
        replay.close()
    return True


def _print_result(output: Output, result: ReplayResult, incident: IncidentReader, speed: float | None) -> None:
    if output.is_json:
        output.print_json(asdict(result) | {"damage": incident.damage})
        return
    text = f"{quantity_text(result.events, 'event')} in {quantity_text(result.windows, 'window')}"
    if not result.stored:
        text += ", not all stored"
    output.print_message(text)
    # Less than a second would be printed as "0 s".
    if speed is not None and result.behind_s >= 1:
        output.print_message(f"the speed could not be kept: up to {two_units_text(result.behind_s * 1_000)} late")
    if result.skipped:
        skipped = quantity_text(result.skipped, "event")
        output.print_message(f"skipped: {skipped} of a type or kind that this version does not know")
