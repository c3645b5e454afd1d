"""Connects a daemon to its archive, the directory in which it keeps a file for each incident.

``Archive`` decides what to save and delete, and ``OpenedFiles`` which files are kept in memory. Neither knows the
format of a file. This module gives them the functions that write and load one.
"""

import time
from collections.abc import Awaitable, Callable
from functools import partial
from io import BytesIO

from vizd.config.options import Config
from vizd.daemon.opened_file import open_file
from vizd.diagnosis.archive.availability_saver import AvailabilitySaver
from vizd.diagnosis.archive.catalog import Catalog
from vizd.diagnosis.archive.directory import Directory
from vizd.diagnosis.archive.disk import Disk
from vizd.diagnosis.archive.expiry import Expiry
from vizd.diagnosis.archive.saver import IncidentSaver
from vizd.diagnosis.archive.service import Archive
from vizd.diagnosis.archive.store import IncidentStore
from vizd.eventlog.disk.worker_thread import IWorkerThread, WorkerThread
from vizd.folds import Folds
from vizd.incident_file.archived import copy_with_account, read_window_starts
from vizd.util.reactor_interfaces import IThreadedReactor
from vizd.util.suspend import suspended_ms
from vizd.util.time_units import DAY_MS
from vizd.web.file_export import NoWindows, write_file
from vizd.web.opened_files import OpenedFiles
from vizd.web.parts import DaemonParts
from vizd.web.read_slots import Rank
from vizd.web.stream_parts import StreamParts

__all__ = ["create_archive", "create_opened_files", "space_of_log"]

_LONG_READS_BYTES = 64 << 20
"""While a long read is running, the files of the log can exceed their limit by this much."""


def create_archive(
    config: Config,
    stream: StreamParts,
    folds: Folds,
    all_parts: Callable[[], DaemonParts],
    start_thread: Callable[[], IWorkerThread] | None = None,
    monotonic: Callable[[], float] = time.monotonic,
) -> Archive | None:
    """Return the service that saves the incidents; ``None`` if the daemon has no archive.

    :param all_parts: returns what a file is written from. The archive is one of these parts, so they are created later.
    :param start_thread: returns the thread for the files; ``None``: a real one is started.
    """
    directory = _select_directory(config)
    if directory is None:
        return None

    async def write(
        file: BytesIO, incident_id: str, from_ms: int, to_ms: int | None, flush: Callable[[], Awaitable[None]]
    ) -> None:
        async def before_each_slice() -> None:
            await flush()
            await stream.read_scheduler.schedule_read()

        url = config.public_url or ""
        try:
            await write_file(
                all_parts(),
                file,
                from_ms,
                to_ms,
                wait=before_each_slice,
                url=url,
                rank=Rank.ARCHIVE,
                incident_id=incident_id,
            )
        except NoWindows as error:
            raise OSError(str(error)) from None

    reactor = stream.reactor
    disk = Disk(directory, start_thread or partial(WorkerThread, "archive", reactor))
    # Incidents also age during a suspend, which is no jump of the clock.
    expiry = Expiry(
        config.keep_incidents_days * DAY_MS,
        stream.wall_ms,
        monotonic_ms=lambda: round(monotonic() * 1_000) + suspended_ms(),
    )
    store = IncidentStore(
        disk=disk,
        catalog=Catalog(folds.incidents),
        expiry=expiry,
        max_bytes=config.keep_incidents_mb << 20,
        write_file=write,
        read_window_starts=read_window_starts,
        copy_with_account=copy_with_account,
    )
    saver = IncidentSaver(
        store=store,
        disk=disk,
        log=stream.log,
        history_ms=config.buffer_ms,
        incidents=folds.incidents,
        deliveries=folds.deliveries,
        verdicts_from_ms=lambda: folds.cluster.history.complete_from_ms,
    )
    availability_saver = AvailabilitySaver(disk=disk, of_log=folds.availability, expiry=expiry)
    return Archive(
        disk=disk, store=store, saver=saver, availability_saver=availability_saver, log=stream.log, reactor=reactor
    )


def create_opened_files(archive: Archive, parts: DaemonParts, reactor: IThreadedReactor) -> OpenedFiles:
    """Return the service that loads the files of the archive for requests, with the access rules of the daemon."""
    load = partial(open_file, admission=parts.admission, reactor=reactor, wait=parts.read_scheduler.schedule_read)
    return OpenedFiles(archive, load, reactor)


def _select_directory(config: Config) -> Directory | None:
    path = config.archive_dir
    if path is None:
        return None
    if config.data_dir is not None and path.is_relative_to(config.data_dir):
        return Directory(path, min_free_bytes=space_of_log())
    return Directory(path)


def space_of_log() -> int:
    """Return the bytes that the archive leaves free on the disk of the log. With less, the log would delete events."""
    # Only a daemon with --data-dir needs this module.
    from vizd.eventlog.disk.free_space import MIN_FREE_BYTES

    return MIN_FREE_BYTES + _LONG_READS_BYTES
