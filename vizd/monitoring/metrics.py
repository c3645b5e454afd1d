"""The answer to ``/metrics``: the values of the metrics that ``metric_definitions`` declares.

Those about the daemon itself are collected here, and those about the cluster in ``cluster_metrics``.

Metrics cause no work for each event. A scrape reads each client and each publisher once, and the totals of everything
else from the counters of the other packages.

Most series exist from the start, with the value 0, because Prometheus does not see the increase if a counter starts
with 1. The series of a refusal reason appears only with its first refusal: the reasons are not listed here.
"""

import math
import platform
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

from prometheus_client import exposition
from prometheus_client.gc_collector import GCCollector
from prometheus_client.openmetrics import exposition as openmetrics
from prometheus_client.process_collector import ProcessCollector
from prometheus_client.registry import Collector, CollectorRegistry

from vizd import __version__
from vizd.config.options import Config
from vizd.diagnosis.notify.pages import Page
from vizd.eventlog.interfaces import as_stalling
from vizd.folds import Folds
from vizd.ingest.inbox import Inbox
from vizd.messages.websocket import GAP_REASONS
from vizd.monitoring import metric_definitions as defined
from vizd.monitoring.cluster_metrics import ClusterCollector
from vizd.monitoring.health import DaemonStatus
from vizd.monitoring.metric_families import Family, histogram_series, series_by_label, series_by_labels, single_series
from vizd.monitoring.page_metrics import page_metrics
from vizd.monitoring.tally import Tally
from vizd.stream.encoding import JSON, MESSAGEPACK
from vizd.stream.traffic import SentCounts

__all__ = ["DaemonCollector", "Exposition"]

MAX_REASONS = 100
"""The number of refusal reasons with a series, a few times the number of error codes. More would be an error in the
daemon, and would enlarge each scrape."""

RANKS = (0.5, 0.9, 0.99, 1.0)
"""The values of the label ``rank`` for the lag of clients: 0.5 is the median, and 1 the highest lag."""
ENCODINGS = (JSON.name, MESSAGEPACK.name)
CLOSE_CODES = (1000, 1001, 1002, 1003, 1005, 1006, 1007, 1008, 1009, 1011, 1013, 4001, 4008)
"""The WebSocket close codes that the daemon and ordinary clients use. All others, about 2,000, share one series."""


@dataclass(slots=True, eq=False)
class DaemonCollector(Collector):
    """The collector of one daemon. It must be called in the reactor thread.

    :ivar pages: returns the argument of ``page_metrics``.
    :ivar notifications: the counts of the notifier, by the labels of their metric. The notifier updates them.
    :ivar heartbeats: the same for ``--heartbeat-url``.
    """

    config: Config
    status: DaemonStatus
    folds: Folds
    tally: Tally
    pages: Callable[[], Mapping[str, Page] | None]
    notifications: Mapping[tuple[str, ...], float] = field(default_factory=dict)
    heartbeats: Mapping[str, float] = field(default_factory=dict)

    def collect(self) -> Iterator[Family]:
        """Yield all metrics with their current values."""
        yield series_by_labels(defined.BUILD_INFO, {(__version__, platform.python_version()): 1})
        ready_status, _ = self.status.ready()
        yield single_series(defined.READY, ready_status == 200)
        yield from self._publisher_metrics()
        yield from self._tick_metrics()
        yield from self._log_metrics()
        yield from self._client_metrics()
        yield single_series(defined.STALE, self.status.present.stale is not None)
        cluster = ClusterCollector(self.status.log, self.folds, self.status.present, self.tally)
        yield from cluster.collect()
        yield from page_metrics(self.pages(), log=self.status.log.epoch.hex())
        yield from cluster.silence_metrics()
        yield series_by_labels(defined.NOTIFICATIONS, self.notifications)
        yield series_by_label(defined.HEARTBEATS, self.heartbeats)
        yield from self._certificate_metrics()
        archive = self.status.archive
        archive_errors = archive.disk.error_count if archive else 0
        yield single_series(defined.ARCHIVE_ERRORS, archive_errors)
        yield series_by_label(defined.REFUSALS, _limit_reasons(self.status.admission.refusals))

    def _certificate_metrics(self) -> Iterator[Family]:
        # Of the certificates of one option, the one that expires first is last here, and replaces the others.
        expiries = sorted(self.status.expiries(), key=lambda expiry: expiry.end, reverse=True)
        remaining_s = {expiry.option: expiry.remaining.total_seconds() for expiry in expiries}
        warning_s = {expiry.option: expiry.warning_time.total_seconds() for expiry in expiries}
        yield series_by_label(defined.CERTIFICATE_REMAINING, remaining_s)
        yield series_by_label(defined.CERTIFICATE_WARNING, warning_s)

    def _publisher_metrics(self) -> Iterator[Family]:
        totals = self.status.registry.totals
        yield series_by_label(defined.EVENTS, self.tally.events)
        yield single_series(defined.EVENTS_DUPLICATE, totals.duplicates)
        yield single_series(defined.EVENTS_INVALID, totals.invalid)
        yield single_series(defined.EVENTS_UNKNOWN, totals.unknown)
        yield series_by_label(defined.EVENTS_LOST, self.tally.lost_events)
        yield single_series(defined.WINDOWS, self.status.log.head.seq)
        streams = self.status.registry.node_streams()
        silent_count = sum(1 for stream in streams if stream.silent)
        yield series_by_label(defined.PUBLISHERS, {"connected": len(streams) - silent_count, "silent": silent_count})

    def _tick_metrics(self) -> Iterator[Family]:
        yield histogram_series(defined.TICK_LATENESS, self.status.coalescer.lateness)
        yield histogram_series(defined.TICK_DURATION, self.status.coalescer.durations)
        yield single_series(defined.TICK_FAILURES, self.status.coalescer.failures)
        yield single_series(defined.INBOX_EVENTS, self.status.inbox.event_count)
        yield single_series(defined.INBOX_LIMIT, Inbox.MAX_EVENTS)

    def _log_metrics(self) -> Iterator[Family]:
        log = self.status.log
        yield series_by_label(defined.LOG_INFO, {log.epoch.hex(): 1})
        yield single_series(defined.LOG_BYTES, log.memory_bytes)
        yield single_series(defined.LOG_LIMIT, self.config.buffer_mb << 20)
        yield single_series(defined.LOG_WINDOWS, log.head.seq - log.oldest.seq)
        yield single_series(defined.LOG_EVENTS, log.head.total_events - log.oldest.total_events)
        yield single_series(defined.LOG_AGE, log.retention_ms / 1_000)
        yield single_series(defined.LOG_WANTED_AGE, self.config.buffer_minutes * 60)
        yield single_series(defined.LOG_SHORTENED, log.is_trimmed_by_size)
        stall = self.status.stall
        stalled_s = stall.duration_s if stall else 0
        yield single_series(defined.LOG_STALLED, stalled_s)
        log_time = self.status.log_time
        ahead_ms = log_time.ahead_ms if log_time else 0
        yield single_series(defined.LOG_AHEAD, ahead_ms / 1_000)
        yield single_series(defined.LOG_WAITING, as_stalling(log).waiting_count)

    def _client_metrics(self) -> Iterator[Family]:
        clients = self.status.clients
        traffic = clients.total_traffic()
        encodings = dict.fromkeys(ENCODINGS, 0)
        lags_ms = []
        for encoding, lag_ms in clients.encodings_and_lags():
            encodings[encoding] += 1
            lags_ms.append(lag_ms)
        yield series_by_label(defined.CLIENTS, encodings)
        yield single_series(defined.CLIENTS_LIMIT, self.config.max_clients)
        yield series_by_label(defined.CLIENT_LAG, _lags_by_rank_s(lags_ms))
        yield series_by_label(defined.GAPS, dict.fromkeys(GAP_REASONS, 0) | traffic.gaps)
        yield series_by_label(defined.CLOSES, _close_counts(clients.closes))
        sent = {name: traffic.sent.get(name, SentCounts()) for name in ENCODINGS}
        yield series_by_label(defined.SENT_BYTES, {name: counts.size_bytes for name, counts in sent.items()})
        yield series_by_label(defined.SENT_FRAMES, {name: counts.frames for name, counts in sent.items()})
        yield series_by_label(defined.SENT_BATCHES, {name: counts.batches for name, counts in sent.items()})
        yield series_by_label(defined.SENT_EVENTS, {name: counts.events for name, counts in sent.items()})


def _lags_by_rank_s(lags_ms: list[int]) -> dict[str, float]:
    """Return the nearest-rank percentiles in seconds, or 0 if there are no clients."""
    sorted_ms = sorted(lags_ms) if lags_ms else [0]
    by_rank_s = {}
    for rank in RANKS:
        index = math.ceil(rank * len(sorted_ms)) - 1
        by_rank_s[f"{rank:g}"] = sorted_ms[index] / 1_000
    return by_rank_s


def _close_counts(closes: Mapping[int, int]) -> dict[str, int]:
    """Return the counts of the ``CLOSE_CODES``, and the sum of all others as ``other``."""
    counts = {str(code): closes.get(code, 0) for code in CLOSE_CODES}
    counts["other"] = sum(closes.values()) - sum(counts.values())
    return counts


def _limit_reasons(refusals: Mapping[str, int]) -> dict[str, int]:
    """Return the first ``MAX_REASONS`` counts, and the sum of all others as ``other``."""
    counts = dict(list(refusals.items())[:MAX_REASONS])
    rest = sum(refusals.values()) - sum(counts.values())
    if rest:
        counts["other"] = rest
    return counts


class Exposition:
    """The metrics of one daemon and of its process, as text.

    It has its own registry, because that of the library is shared by all daemons of a process.
    """

    def __init__(self, collector: Collector) -> None:
        self._registry = CollectorRegistry(auto_describe=False)
        self._registry.register(collector)
        # These two register themselves.
        ProcessCollector(registry=self._registry)
        GCCollector(registry=self._registry)

    def response(self, is_openmetrics: bool = False) -> tuple[str, bytes]:
        """Return a content type and a body, in the format of OpenMetrics or in the classic one of Prometheus."""
        if is_openmetrics:
            return openmetrics.CONTENT_TYPE_LATEST, openmetrics.generate_latest(self._registry)
        return exposition.CONTENT_TYPE_PLAIN_0_0_4, exposition.generate_latest(self._registry)
