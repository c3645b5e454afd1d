"""The implementation of ``simulate``: it publishes the events of a simulated cluster until a signal or ``--seconds``.

It has its own module because it loads gRPC, which is slow.
"""

import gc
import json
import logging
import math
import random
import signal
import sys
import time
from collections.abc import Sequence

import click
import grpc

from vizd.cli.running import PIPE_CLOSED, exit_with_error
from vizd.client.connected_nodes import (
    NO_NODES,
    DaemonNodes,
    ListingNotOffered,
    conflict_message,
    request_connected_nodes,
)
from vizd.client.credentials import Token
from vizd.client.errors import DaemonError
from vizd.client.tls_advice import VIZCTL_TERMS
from vizd.sim.accounting import Accounting
from vizd.sim.cluster import SimulatedCluster
from vizd.sim.model.real_nodes.reporting import default_rate
from vizd.sim.options import DEFAULT_RATE, MIN_RATE, SimulationOptions
from vizd.sim.runner import SimulationRunner, wall_ms
from vizd.sim.scenarios import DEFAULT_SCENARIO

__all__ = ["create_cluster", "run_simulation"]

STOP_TIMEOUT_S = 5.0
"""How long the nodes may take at the end to deliver their last events."""
STOP_DISCONNECTED_TIMEOUT_S = 0.5
"""The shorter time if no node is connected after a signal or an error: nobody should wait for a missing daemon."""
RETRY_S = 0.5
"""The time between two attempts to reach a daemon that is not running yet."""
_SIGNAL_POLL_S = 0.1
"""A signal does not end a wait if it arrives just before it, or in another thread. So no wait is longer than this."""
_GC_THRESHOLDS = (100_000, 20, 20)
"""Events are in no reference cycles. With Python's default thresholds, garbage collection takes a third of the time."""

_log = logging.getLogger("vizd.sim")


class _Deadline:
    """When the simulator stops: after ``--seconds``, or earlier at SIGINT or SIGTERM.

    :ivar end_s: the end of ``--seconds``, by ``time.monotonic``.
    :ivar is_interrupted: whether one of the signals has arrived, or the simulation has failed.
    :ivar error: what the simulation has raised; ``None`` if nothing.
    """

    def __init__(self, seconds: float | None) -> None:
        self.end_s = time.monotonic() + (seconds or math.inf)
        self.is_interrupted = False
        self.error: BaseException | None = None
        signal.signal(signal.SIGINT, self._interrupt)
        signal.signal(signal.SIGTERM, self._interrupt)

    @property
    def is_reached(self) -> bool:
        """Whether it is time to stop."""
        return self.is_interrupted or time.monotonic() >= self.end_s

    def sleep(self, until_s: float = math.inf) -> None:
        """Sleep until ``until_s``, or until the deadline is reached."""
        wake_s = min(until_s, self.end_s)
        while not self.is_interrupted:
            left_s = wake_s - time.monotonic()
            if left_s <= 0:
                break
            time.sleep(min(left_s, _SIGNAL_POLL_S))

    def extend(self, by_s: float) -> None:
        """Move the end of ``--seconds`` to a time that is ``by_s`` later."""
        self.end_s += by_s

    def abort(self, error: BaseException) -> None:
        """Stop now, because the simulation has raised an exception."""
        self.error = error
        self.is_interrupted = True

    def _interrupt(self, *_: object) -> None:
        self.is_interrupted = True


def run_simulation(
    options: SimulationOptions,
    target: str,
    *,
    token: Token | None,
    credentials: grpc.ChannelCredentials | None,
    is_json: bool,
) -> None:
    """Publish until a signal or ``--seconds``, and print the event counts.

    Exit with 1 if no daemon has accepted a stream, its log has real nodes, or another process publishes as these nodes.

    :param target: the daemon's gRPC port, such as ``127.0.0.1:9091``.
    """
    gc.set_threshold(*_GC_THRESHOLDS)
    logging.basicConfig(format="%(message)s")
    _log.setLevel(logging.INFO)
    deadline = _Deadline(options.seconds)

    try:
        daemon_nodes = NO_NODES if options.force else _wait_for_daemon(target, token, credentials, deadline)
    except DaemonError as error:
        # Scripts expect the counts in this case too. A runner that was never started has counts of 0.
        accounting = SimulationRunner(create_cluster(options), target).stop(timeout_s=0)
        _print_counts(accounting, is_json)
        exit_with_error(_no_daemon_text(target, [str(error)]))

    cluster = create_cluster(options)
    conflict = conflict_message(target, daemon_nodes, cluster.names)
    if conflict:
        exit_with_error(conflict)

    runner = SimulationRunner(
        cluster, target, token=token, credentials=credentials, tls_terms=VIZCTL_TERMS, is_forced=options.force
    )
    accounting = _publish(runner, deadline)
    _print_counts(accounting, is_json)
    if deadline.error is not None:
        exit_with_error(f"the simulation has failed with {deadline.error!r}, which is a fault of this program")
    if any(node.fenced for node in accounting.nodes):
        exit_with_error("another process publishes as these nodes")
    if not accounting.total("streams"):
        exit_with_error(_no_daemon_text(target, accounting.last_errors))


def _publish(runner: SimulationRunner, deadline: _Deadline) -> Accounting:
    """Publish until the deadline, deliver the last events, and return the counts."""
    runner.start(on_failure=deadline.abort)
    deadline.sleep()
    # After a very short run, the first attempts to connect may have had no result yet.
    is_still_connecting = not deadline.is_interrupted and not runner.accounting.last_errors
    if runner.connected_count or is_still_connecting:
        return runner.stop(STOP_TIMEOUT_S)
    return runner.stop(STOP_DISCONNECTED_TIMEOUT_S)


def create_cluster(options: SimulationOptions) -> SimulatedCluster:
    """Return a cluster that starts now, with the default for each option that is not given."""
    rate = options.rate
    if rate is None:
        rate = max(MIN_RATE, default_rate(options.nodes)) if options.as_of_today else DEFAULT_RATE
    seed = options.seed
    if seed is None:
        seed = random.randrange(2**32)  # noqa: S311
    return SimulatedCluster(
        nodes=options.nodes,
        shards=options.shards,
        rate=rate,
        seed=seed,
        start_ms=wall_ms(),
        scenario=options.scenario or DEFAULT_SCENARIO,
        as_of_today=options.as_of_today,
    )


def _wait_for_daemon(
    target: str, token: Token | None, credentials: grpc.ChannelCredentials | None, deadline: _Deadline
) -> DaemonNodes:
    """Return the nodes of a daemon as soon as it answers. The time for its answer is added to the deadline.

    :raises DaemonError: no daemon has answered before the deadline.
    """
    logged_error = ""
    while True:
        attempt_s = time.monotonic()
        try:
            daemon_nodes = _list_connected_nodes(target, token, credentials, deadline)
        except DaemonError as error:
            deadline.sleep(until_s=attempt_s + RETRY_S)
            if deadline.is_reached:
                raise
            if str(error) != logged_error:
                logged_error = str(error)
                _log.warning("waiting for a daemon at %s (%s)", target, logged_error)
        else:
            deadline.extend(by_s=time.monotonic() - attempt_s)
            return daemon_nodes


def _list_connected_nodes(
    target: str, token: Token | None, credentials: grpc.ChannelCredentials | None, deadline: _Deadline
) -> DaemonNodes:
    """Ask the daemon once. Warn, and return no nodes, if a proxy does not pass on the request.

    :raises DaemonError: it has not answered.
    """

    # A request that is under way may outlast ``--seconds``, so that a very short run still finds its daemon.
    def should_give_up() -> bool:
        return deadline.is_interrupted or time.monotonic() > deadline.end_s + STOP_TIMEOUT_S

    try:
        return request_connected_nodes(target, token, credentials, should_give_up, tls_terms=VIZCTL_TERMS)
    except ListingNotOffered as error:
        _log.warning("warning: %s", error)
        return NO_NODES


def _print_counts(accounting: Accounting, is_json: bool) -> None:
    text = json.dumps(accounting.as_dict()) if is_json else accounting.as_text()
    try:
        click.echo(text)
    except BrokenPipeError:
        sys.exit(PIPE_CLOSED)


def _no_daemon_text(target: str, errors: Sequence[str]) -> str:
    reason = "; ".join(errors) or "stopped before a stream was open"
    return f"no daemon at {target} accepted a stream ({reason})"
