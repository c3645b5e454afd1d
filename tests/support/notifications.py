"""Incidents, receivers and a clock for the tests of notifications."""

import queue
import threading
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any
from unittest import mock

import msgspec
from twisted.internet.task import Clock

from vizd.diagnosis.incidents.incident import Headline, Impact, Incident
from vizd.diagnosis.notify.schedule import Schedule
from vizd.util.certificate_expiry import Expiry


def record_of(schedule: Schedule) -> bytes:
    """Return what the next schedule needs to continue."""
    return msgspec.json.encode(schedule.snapshot())


class ThreadsClock(Clock):
    """Simulated time that stands still while a thread of the notifier works."""

    def __init__(self) -> None:
        super().__init__()
        self._calls = queue.SimpleQueue[Callable[[], object]]()
        self._earlier_threads = set(threading.enumerate())

    def callFromThread(self, function: Callable[..., object], *arguments: Any) -> None:
        self._calls.put(partial(function, *arguments))

    def run(self, seconds: float) -> None:
        """Let time pass in steps of half a second."""
        self._finish_threads()
        for _ in range(round(seconds * 2)):
            self.advance(0.5)
            self._finish_threads()

    def _finish_threads(self) -> None:
        while True:
            for thread in set(threading.enumerate()) - self._earlier_threads:
                if thread.name == "notify":
                    thread.join()
            if self._calls.empty():
                return
            self._calls.get()()


def without_new_threads() -> AbstractContextManager[object]:
    """Return a context in which the process has reached its limit of threads."""
    return mock.patch.object(threading.Thread, "start", side_effect=RuntimeError("can't start new thread"))


@dataclass(frozen=True)
class FakeReceiver:
    """A receiver without a URL."""

    key: str
    is_pager: bool = False
    fixed_alert: str | None = None
    takes_notes: bool = False
    identity: str | None = None
    severity: str | None = None
    has_fixed_action: bool = False

    def alert_key_v1(self, title: str) -> str | None:
        return f"key of {title}" if self.is_pager else None


def opened(name: str, severity: str = "critical", stopped: int = 0) -> Incident:
    """Return an open incident of node 2, in which some shards take no writes."""
    return Incident(
        id=name,
        severity=severity,
        title=f"{name}.",
        rest=f"{stopped} shards take no writes." if stopped else "",
        cause="node-dead",
        open=True,
        from_ms=0,
        to_ms=None,
        nodes=(2,),
        shards=(0,),
        impact=Impact(stopped_now=stopped),
    )


def recovered(name: str) -> Incident:
    """Return an incident whose problems are over, and which waits for its end."""
    return replace(opened(name), headline=Headline(ended_ms=5_000))


def ended(name: str, part_of: str | None = None) -> Incident:
    return replace(recovered(name), open=False, to_ms=5_000, part_of=part_of)


def expiry_in(*, days: int) -> Expiry:
    """Return the expiry of a certificate for the year 2025, of which so many days are left."""
    end = datetime(2026, 1, 1, tzinfo=UTC)
    return Expiry("--tls-cert", start=end.replace(year=2025), end=end, now=end - timedelta(days=days))
