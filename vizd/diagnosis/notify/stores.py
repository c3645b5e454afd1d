"""The places in which the notifier keeps what the receivers have got: memory, or a file. ``redis_store`` has a third.

A store also decides which daemon sends. With those of this module, this daemon is always the sender.
"""

import logging
import secrets
from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from twisted.internet.defer import TimeoutError as TimedOut
from twisted.internet.defer import ensureDeferred

from vizd.diagnosis.notify.state import is_joinable, join_states
from vizd.util.private_file import replace_private_file
from vizd.util.reactor_interfaces import IThreadedReactor
from vizd.util.set_aside import set_aside
from vizd.util.thread import NoThread, in_thread

__all__ = ["FileStore", "InProcessStore", "KeptRecords", "LastRedisState", "Sender", "Store", "StoreUnavailable"]

_log = logging.getLogger("vizd.notify")

_READ_TIMEOUT_S = 3
"""If a file can't be read in this time, messages are sent without it. A repeated message is better than none."""


class StoreUnavailable(Exception):
    """A store can't be used at the moment, which says nothing about its content. The message is for users."""


class Sender(NamedTuple):
    """The daemon that sends the notifications.

    :ivar term: ``None`` if that is another daemon. Otherwise a number that changes each time that this one takes over.
    :ivar is_failing: none of its receivers works.
    """

    term: int | None
    is_failing: bool


class Store(ABC):
    """Keeps the state of one schedule. Its methods can raise ``StoreUnavailable``, and ``save`` an ``OSError``.

    Only a store that several daemons share overrides ``acquire`` and ``release``, and sets ``is_shared``.
    """

    is_shared = False

    @abstractmethod
    async def load(self) -> bytes:
        """Return what was saved last; empty if there is nothing."""

    @abstractmethod
    async def save(self, state: bytes) -> None:
        """Replace the state."""

    def mark_damaged(self) -> None:  # noqa: B027 -- only a file can be kept for an operator
        """Note that the loaded state can't be used."""

    async def acquire(self, *, is_failing: bool) -> Sender:
        """Become or remain the sender, if no other daemon is. Return the one that sends now.

        :param is_failing: none of the receivers of this daemon works.
        """
        return Sender(term=1, is_failing=is_failing)

    async def release(self) -> None:  # noqa: B027 -- without other daemons, there is nothing to do
        """Let another daemon send at once. If none does, the next ``acquire`` continues the same term."""


class InProcessStore(Store):
    """A store that lasts as long as the process."""

    def __init__(self) -> None:
        self._state = b""

    async def load(self) -> bytes:
        return self._state

    async def save(self, state: bytes) -> None:
        self._state = state


@dataclass(slots=True)
class LastRedisState:
    """The newest state of a record in Redis that this process has read or written.

    :ivar revision: a later state has a higher one.
    """

    state: bytes = b""
    revision: int = 0


@dataclass(frozen=True, slots=True)
class KeptRecords:
    """What a process keeps when its daemon is replaced because Redis has lost the log, or its newest part.

    :ivar origin: identifies this process as the holder of the lease, so that its next daemon keeps the lease.
    :ivar incidents: what was sent about the incidents of the log.
    :ivar staleness: what was sent about a log that stores nothing.
    :ivar certificates: what was sent about their expiry.
    :ivar pages: what Prometheus is given about the incidents.
    """

    origin: str = field(default_factory=lambda: secrets.token_hex(8))
    incidents: LastRedisState = field(default_factory=LastRedisState)
    staleness: Store = field(default_factory=InProcessStore)
    certificates: Store = field(default_factory=InProcessStore)
    pages: LastRedisState = field(default_factory=LastRedisState)


class FileStore(Store):
    """A file of one process. It is never replaced unless it has been read.

    While it can't be read, as when it belongs to root, the state is saved in an interim file. The first start that
    can read both joins them. Damaged files are set aside.
    """

    def __init__(self, path: Path, reactor: IThreadedReactor) -> None:
        self._paths = (path, path.with_stem(f"{path.stem}-interim"))
        self._reactor = reactor
        self._unread: set[Path] = set()
        self._damaged: set[Path] = set()
        self._newest: bytes | None = None
        """The last argument of ``save``. The next daemon of this process needs it, even if the disk is full."""

    async def load(self) -> bytes:
        if self._newest is not None:
            return self._newest
        self._unread.clear()
        contents = {path: await self._read(path) for path in self._paths}
        if all(contents.values()):
            # Damage in one of them must not cost the other. A single file is checked by the caller.
            self._damaged = {path for path, stored in contents.items() if not is_joinable(stored)}
        usual, interim = [b"" if path in self._damaged else stored for path, stored in contents.items()]
        return join_states(usual, interim)

    async def _read(self, path: Path) -> bytes:
        """Return the content of a file. It is empty if the file is missing, or can't be read, which is logged."""
        reading = ensureDeferred(self._in_thread(path.read_bytes))
        try:
            return await reading.addTimeout(_READ_TIMEOUT_S, self._reactor)
        except FileNotFoundError:
            return b""
        except TimedOut:
            reason = f"the read has not ended in {_READ_TIMEOUT_S} s"
        except OSError as error:
            reason = str(error.strerror)
        self._unread.add(path)
        _log.warning(
            "the record of sent notifications can't be read, so some may be repeated: %s: %s; it counts again at the"
            " first start that can read it",
            path,
            reason,
        )
        return b""

    def mark_damaged(self) -> None:
        self._damaged = set(self._paths) - self._unread

    async def save(self, state: bytes) -> None:
        self._newest = state
        await self._in_thread(lambda: self._replace_files(state))

    async def _in_thread[T](self, call: Callable[[], T]) -> T:
        try:
            return await in_thread(self._reactor, call)
        except NoThread as error:
            raise StoreUnavailable(str(error)) from error

    def _replace_files(self, state: bytes) -> None:
        """Replace the files that were read by one with this state. This blocks."""
        if self._unread:
            # A read can time out although there is no such file.
            self._unread.intersection_update(self._paths[0].parent.iterdir())
        replaceable = [path for path in self._paths if path not in self._unread]
        if not replaceable:
            raise OSError(f"neither {self._paths[0]} nor its interim file could be read; correct them, and restart")
        for path in self._damaged:
            set_aside(path, _log)
        self._damaged.clear()
        first, *others = replaceable
        replace_private_file(first, state)
        for path in others:
            path.unlink(missing_ok=True)
