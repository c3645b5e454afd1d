"""Publishes the events of ``--demo`` and ``--demo-file`` to this daemon, through its gRPC port."""

import logging
from concurrent.futures import Future
from pathlib import Path

from twisted.internet.interfaces import IReactorThreads
from twisted.internet.threads import deferToThreadPool
from twisted.logger import Logger, LogLevel

from vizd.config.credentials import PublisherAccess
from vizd.incident_file.reader import IncidentReader
from vizd.incident_file.replay import Replay
from vizd.ingest.registry import Totals
from vizd.sim.cluster import SimulatedCluster
from vizd.sim.runner import SimulationRunner, wall_ms
from vizd.sim.scenarios.probes import report_probes_and_counters

__all__ = ["Demo", "DemoFile"]

_logger = Logger("vizd.demo")
_simulation_logger = logging.getLogger("vizd.sim")

# The cluster of ``--demo``. With a fixed seed, each demo shows the same.
NODES = 5
SHARDS = 24
EVENTS_PER_S = 1_000
SEED = 1

STOP_TIMEOUT_S = 2.0
"""Time to deliver the events of the simulated cluster, before the daemon itself starts to drain."""


class _DaemonLogHandler(logging.Handler):
    """Writes the log lines of the simulation to the daemon's log."""

    def emit(self, record: logging.LogRecord) -> None:
        level = LogLevel.info if record.levelno < logging.WARNING else LogLevel.warn
        _logger.emit(level, "{text}", text=record.getMessage())


class Demo:
    """A simulated cluster that publishes from ``start`` to ``stop``."""

    has_ended = False
    """Unlike a recording, a simulation has no end."""

    def __init__(self, reactor: IReactorThreads, access: PublisherAccess) -> None:
        self._reactor = reactor
        self._access = access
        self._runner: SimulationRunner | None = None
        self._log_handler = _DaemonLogHandler()

    def start(self, target: str) -> None:
        """Start to publish.

        :param target: the gRPC port of this daemon, such as ``127.0.0.1:9091``.
        """
        _simulation_logger.setLevel(logging.INFO)
        _simulation_logger.addHandler(self._log_handler)
        # Otherwise each line would be logged twice.
        _simulation_logger.propagate = False
        cluster = SimulatedCluster(nodes=NODES, shards=SHARDS, rate=EVENTS_PER_S, seed=SEED, start_ms=wall_ms())
        cluster.parts.schedule_repeatedly(first_ms=1_000, every_ms=1_000, act=report_probes_and_counters)
        self._runner = SimulationRunner(cluster, target, **self._access.publisher_arguments())
        self._runner.start()

    async def stop(self) -> None:
        """Deliver the events so far, and stop."""
        runner = self._runner
        if runner is None:
            return
        self._runner = None
        # ``stop`` blocks until the events are stored, for which the reactor has to run.
        await deferToThreadPool(self._reactor, self._reactor.getThreadPool(), runner.stop, STOP_TIMEOUT_S)
        _simulation_logger.removeHandler(self._log_handler)
        _simulation_logger.propagate = True


class DemoFile:
    """Replays an incident file once, at its original speed and with its times moved to now."""

    def __init__(self, reactor: IReactorThreads, access: PublisherAccess, path: Path, totals: Totals) -> None:
        """:param totals: counts the events that this daemon receives."""
        self._reactor = reactor
        self._access = access
        self._path = path
        self._totals = totals
        self._received_at_end: int | None = None
        self._replay: Replay | None = None
        self._replay_future: Future[None] | None = None

    @property
    def has_ended(self) -> bool:
        """Whether the whole file is stored, and no event has arrived since.

        The log has to stand still meanwhile. Otherwise the end of the streams would look like the failure of all nodes.
        """
        return self._totals.received == self._received_at_end

    def start(self, target: str) -> None:
        """Start to publish.

        :param target: the gRPC port of this daemon, such as ``127.0.0.1:9091``.
        :raises OSError: the file cannot be read any more.
        """
        file = self._path.open("rb")
        incident = IncidentReader(file)
        self._replay = Replay(incident, target, on_stored=self._note_end, **self._access.publisher_arguments())
        self._replay_future = self._replay.start()

        # The thread of the replay calls this at the end of the file.
        def on_done(future: Future[None]) -> None:
            file.close()
            if not future.cancelled():
                self._reactor.callFromThread(self._log_result, incident, self._replay, future.exception())

        self._replay_future.add_done_callback(on_done)

    def _note_end(self) -> None:
        self._received_at_end = self._totals.received

    def _log_result(self, incident: IncidentReader, replay: Replay, error: BaseException | None) -> None:
        path = str(self._path)
        if error is not None:
            _logger.error("{path} could not be replayed: {why}", path=path, why=error)
        else:
            _logger.info(
                "replayed {path}: {events} events in {windows} windows",
                path=path,
                events=replay.result.events,
                windows=replay.result.windows,
            )
        for damage in incident.damage:
            _logger.warn("{path}: {what}", path=path, what=damage)

    async def stop(self) -> None:
        """Stop, even before the end of the file."""
        if self._replay is not None and self._replay_future is not None:
            self._replay_future.cancel()
            await deferToThreadPool(self._reactor, self._reactor.getThreadPool(), self._replay.close)
