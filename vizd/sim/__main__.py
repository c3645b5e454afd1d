"""``python -m vizd.sim``: publish the events of a simulated cluster to a daemon until Ctrl-C, SIGTERM or ``--seconds``.

The exit status is 1 if no daemon accepted a stream, or if another process publishes as one of these nodes. It is 2 for
an invalid option, and otherwise 0.
"""

import argparse
import gc
import json
import logging
import math
import random
import signal
import sys
import time
from collections.abc import Callable, Sequence

from vizd.client.connected_nodes import FORCE_ADVICE, ListingNotOffered, conflict_message, request_connected_nodes
from vizd.client.errors import DaemonError
from vizd.sim.accounting import Accounting
from vizd.sim.cluster import SimulatedCluster
from vizd.sim.options import parse_options
from vizd.sim.runner import SimulationRunner, wall_ms

__all__ = ["main", "run"]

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

ListNodes = Callable[[], dict[int, str] | None]
"""Returns the names of the connected nodes by their numbers; ``None`` if they can't be found out."""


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


def main(arguments: Sequence[str] | None = None, name: str = "python -m vizd.sim") -> int:
    """Parse the arguments, by default those of the process, and ``run``."""
    return run(parse_options(arguments, name), name)


def run(
    options: argparse.Namespace, name: str, ask_elsewhere: ListNodes = lambda: None, *, refuses_connected: bool = False
) -> int:
    """Publish until a signal or ``--seconds``, print the event counts, and return the exit status.

    :param options: after ``complete_options``.
    :param name: command name for error messages.
    :param ask_elsewhere: another way to learn the connected nodes, for a daemon whose gRPC port does not list them.
    :param refuses_connected: publish nothing if a node with a simulated node's number is already connected. Otherwise
        there is only a warning, because released versions of ``python -m vizd.sim`` have published in this case.
    """
    gc.set_threshold(*_GC_THRESHOLDS)
    logging.basicConfig(format="%(message)s")
    _log.setLevel(logging.INFO)
    deadline = _Deadline(options.seconds)

    try:
        connected = {} if options.force else _wait_for_daemon(options, ask_elsewhere, deadline)
    except DaemonError as error:
        # Scripts expect the counts in this case too. A runner that was never started has counts of 0.
        accounting = SimulationRunner(_create_cluster(options), options.grpc).stop(timeout_s=0)
        _print_counts(accounting, options)
        return _fail(name, _no_daemon_text(options.grpc, [str(error)]))

    cluster = _create_cluster(options)
    advice = FORCE_ADVICE if refuses_connected else ""
    conflict = conflict_message(options.grpc, connected, cluster.names, advice)
    if conflict and refuses_connected:
        return _fail(name, conflict)
    if conflict:
        _log.warning("warning: %s", conflict)

    accounting = _publish(cluster, options, deadline, is_forced=options.force or not refuses_connected)
    _print_counts(accounting, options)
    if deadline.error is not None:
        return _fail(name, f"the simulation has failed with {deadline.error!r}, which is a fault of this program")
    if any(node.fenced for node in accounting.nodes):
        return _fail(name, "another process publishes as these nodes")
    if not accounting.total("streams"):
        return _fail(name, _no_daemon_text(options.grpc, accounting.last_errors))
    return 0


def _publish(
    cluster: SimulatedCluster, options: argparse.Namespace, deadline: _Deadline, *, is_forced: bool
) -> Accounting:
    """Publish the events of the cluster until the deadline, deliver the last ones, and return their counts."""
    runner = SimulationRunner(
        cluster,
        options.grpc,
        token=options.token,
        credentials=options.credentials,
        tls_terms=options.tls_terms,
        is_forced=is_forced,
    )
    runner.start(on_failure=deadline.abort)
    deadline.sleep()
    # After a very short run, the first attempts to connect may have had no result yet.
    is_still_connecting = not deadline.is_interrupted and not runner.accounting.last_errors
    if runner.connected_count or is_still_connecting:
        return runner.stop(STOP_TIMEOUT_S)
    return runner.stop(STOP_DISCONNECTED_TIMEOUT_S)


def _create_cluster(options: argparse.Namespace) -> SimulatedCluster:
    seed = options.seed
    if seed is None:
        seed = random.randrange(2**32)  # noqa: S311
    return SimulatedCluster(
        nodes=options.nodes,
        shards=options.shards,
        rate=options.rate,
        seed=seed,
        start_ms=wall_ms(),
        scenario=options.scenario,
        as_of_today=options.as_of_today,
    )


def _wait_for_daemon(options: argparse.Namespace, ask_elsewhere: ListNodes, deadline: _Deadline) -> dict[int, str]:
    """Return the connected nodes as soon as a daemon answers. The time for its answer is added to the deadline.

    :raises DaemonError: no daemon has answered before the deadline.
    """
    logged_error = ""
    while True:
        attempt_s = time.monotonic()
        try:
            connected = _list_connected_nodes(options, ask_elsewhere, deadline)
        except DaemonError as error:
            deadline.sleep(until_s=attempt_s + RETRY_S)
            if deadline.is_reached:
                raise
            if str(error) != logged_error:
                logged_error = str(error)
                _log.warning("waiting for a daemon at %s (%s)", options.grpc, logged_error)
        else:
            deadline.extend(by_s=time.monotonic() - attempt_s)
            return connected


def _list_connected_nodes(options: argparse.Namespace, ask_elsewhere: ListNodes, deadline: _Deadline) -> dict[int, str]:
    """Ask the daemon once. Warn, and return no nodes, if it answers but does not list them.

    :raises DaemonError: it has not answered.
    """

    # A request that is under way may outlast ``--seconds``, so that a very short run still finds its daemon.
    def should_give_up() -> bool:
        return deadline.is_interrupted or time.monotonic() > deadline.end_s + STOP_TIMEOUT_S

    try:
        return request_connected_nodes(
            options.grpc, options.token, options.credentials, should_give_up, tls_terms=options.tls_terms
        )
    except ListingNotOffered as error:
        connected = ask_elsewhere()
        if connected is None:
            _log.warning("warning: %s: update the daemon, or give vizctl its --url", error)
            return {}
        return connected


def _print_counts(accounting: Accounting, options: argparse.Namespace) -> None:
    text = json.dumps(accounting.as_dict()) if options.is_json else accounting.as_text()
    print(text)  # noqa: T201


def _no_daemon_text(target: str, errors: Sequence[str]) -> str:
    reason = "; ".join(errors) or "stopped before a stream was open"
    return f"no daemon at {target} accepted a stream ({reason})"


def _fail(name: str, problem: str) -> int:
    """Print ``problem``, and return the exit status."""
    print(f"{name}: {problem}", file=sys.stderr)  # noqa: T201
    return 1


if __name__ == "__main__":
    sys.exit(main())
