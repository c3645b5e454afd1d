"""Connects a daemon to the services that alert its operators: the notifier, the pages and the heartbeat.

This module decides where the notifier records what it has sent, and when the heartbeat is withheld.
"""

import hashlib
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

import msgspec

from vizd import __version__
from vizd.config.options import Config
from vizd.daemon.context import Context
from vizd.diagnosis.notify.basis import Basis
from vizd.diagnosis.notify.dispatcher import Clocks
from vizd.diagnosis.notify.inputs import Settings
from vizd.diagnosis.notify.page_service import PageService
from vizd.diagnosis.notify.redis_store import RedisStore
from vizd.diagnosis.notify.stores import FileStore, InProcessStore, KeptRecords, Store
from vizd.eventlog.deliveries import NotifierRecord, Roster
from vizd.folds import Folds
from vizd.monitoring.health import DaemonStatus
from vizd.staleness import StalenessMonitor
from vizd.util.certificate_expiry import Expiry
from vizd.util.reactor_interfaces import IThreadedReactor

# These are imported only when they are used, so that a daemon without them starts sooner.
if TYPE_CHECKING:
    from vizd.diagnosis.notify.heartbeat import Heartbeat
    from vizd.diagnosis.notify.service import Notifier

__all__ = ["create_heartbeat", "create_kept_records", "create_notifier", "create_page_service"]

_INCIDENTS_KEY = "{norikv-vizd}:notifications"
_PAGES_KEY = "{norikv-vizd}:pages"
_FOLD_FAILURE_MS = 60_000
"""After an error in a fold, the heartbeat is withheld for this time. An error that keeps recurring thus stops it."""


def create_kept_records(config: Config, reactor: IThreadedReactor) -> KeptRecords:
    """Return where a process with a log in Redis records its notifications, apart from Redis.

    It sends its own alarms while Redis is down. So only a file can tell the next process that they are open.
    """
    directory = config.default_data_dir
    if directory is None or not config.notify_file:
        return KeptRecords()
    # This does not keep the daemon from starting. The store warns when it can't write.
    with suppress(OSError):
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    # Daemons on one host may be given the same directory, and none may close the alert of another.
    return KeptRecords(
        staleness=FileStore(directory / f"notifications-stale-{config.port}.json", reactor),
        certificates=FileStore(directory / f"notifications-certificate-{config.port}.json", reactor),
    )


def create_notifier(
    context: Context,
    log_epoch: bytes,
    folds: Folds,
    staleness: StalenessMonitor,
    expiries: Callable[[], Sequence[Expiry]],
    kept_records: KeptRecords | None,
    offer: Callable[[NotifierRecord], bool],
) -> Notifier | None:
    """Return the service that sends messages about incidents; ``None`` if there are no receivers.

    :param kept_records: the notifications that earlier daemons of this process have sent; ``None``: there were none.
    :param offer: queues a record for the log.
    """
    config = context.config
    if not config.notify_file:
        # The log may list those of an earlier start. In a shared log, they may be those of another daemon.
        if context.shared is None and folds.deliveries.failures.receivers:
            offer(Roster(()))
        return None
    from vizd.diagnosis.notify.receivers_file import join_receivers
    from vizd.diagnosis.notify.service import Notifier

    kept_records = kept_records or KeptRecords()
    # What has been sent is remembered where the log is. The problems of one daemon are never shared.
    store: Store = InProcessStore()
    stale_store = kept_records.staleness
    certificate_store = kept_records.certificates
    if context.shared is not None:
        store = RedisStore(
            context.shared.log.command_connection, _INCIDENTS_KEY, kept_records.origin, kept_records.incidents
        )
    elif config.data_dir is not None:
        store = FileStore(config.data_dir / "notifications.json", context.reactor)
        stale_store = FileStore(config.data_dir / "notifications-stale.json", context.reactor)
        certificate_store = FileStore(config.data_dir / "notifications-certificate.json", context.reactor)
    settings = _create_settings(config, log_epoch, folds)
    files = context.credentials.receivers_files
    return Notifier(
        settings,
        lambda: join_receivers([file.receivers for file in files], config.notify_severity),
        folds,
        staleness=lambda: staleness.current,
        store=store,
        stale_store=stale_store,
        expiries=expiries,
        certificate_store=certificate_store,
        offer=offer,
        reactor=context.reactor,
        monotonic=context.monotonic,
        wall_ms=context.wall_ms,
    )


def create_page_service(
    context: Context, log_epoch: bytes, folds: Folds, staleness: StalenessMonitor, kept_records: KeptRecords | None
) -> PageService:
    """Return the service that keeps the pages for Prometheus. The arguments are those of ``create_notifier``."""
    config = context.config
    kept_records = kept_records or KeptRecords()
    store: Store = InProcessStore()
    if context.shared is not None:
        store = RedisStore(context.shared.log.command_connection, _PAGES_KEY, kept_records.origin, kept_records.pages)
    elif config.data_dir is not None:
        store = FileStore(config.data_dir / "notifications-prometheus.json", context.reactor)
    return PageService(
        _create_settings(config, log_epoch, folds),
        folds,
        staleness=lambda: staleness.current,
        store=store,
        clocks=Clocks(context.reactor, context.monotonic, context.wall_ms),
    )


def _create_settings(config: Config, log_epoch: bytes, folds: Folds) -> Settings:
    return Settings(
        severity=config.notify_severity,
        repeat_s=config.notify_repeat_hours * 3_600,
        cluster_name=config.cluster_name,
        public_url=config.public_url,
        basis=None if folds.lacks_state else Basis(log=log_epoch.hex(), rules=_digest_of_rules(folds)),
    )


def _digest_of_rules(folds: Folds) -> str:
    encoded = msgspec.json.encode([__version__, folds.settings], order="deterministic")
    return hashlib.sha256(encoded).hexdigest()[:16]


def create_heartbeat(
    context: Context, folds: Folds, staleness: StalenessMonitor, status: DaemonStatus, notifier: Notifier | None
) -> Heartbeat | None:
    """Return the service that requests ``--heartbeat-url`` while the daemon works; ``None`` without this option."""
    if context.config.heartbeat_url is None:
        return None
    from vizd.diagnosis.notify.heartbeat import Heartbeat

    problem = partial(_find_problem, folds, staleness, status, notifier, context.wall_ms)
    return Heartbeat(context.config.heartbeat_url, problem, context.reactor, context.monotonic)


def _find_problem(
    folds: Folds,
    staleness: StalenessMonitor,
    status: DaemonStatus,
    notifier: Notifier | None,
    wall_ms: Callable[[], int],
) -> str | None:
    """Return why the daemon can't store, judge or notify, as a clause; ``None`` if it can."""
    if staleness.current is not None:
        return staleness.current.reason
    if staleness.stored_count <= 0:
        return "nothing has been stored since the start"
    impairments = status.impairments()
    if impairments:
        return impairments[0]
    failed_ms = folds.failed_ms
    now_ms = status.log.head.end_ms or 0
    if failed_ms is not None and now_ms - failed_ms < _FOLD_FAILURE_MS:
        return "an error has kept the daemon from judging some events"
    if folds.deliveries.failures.has_no_pager_rung(wall_ms(), folds.incidents.open_id_of):
        return "no pager accepts the page about an open incident"
    if notifier is not None:
        return notifier.problem()
    return None
