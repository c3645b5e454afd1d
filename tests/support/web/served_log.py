"""The whole HTTP API in memory, for a log or for an incident file."""

import io
import time
from dataclasses import fields
from typing import Any

from msgspec.structs import replace
from twisted.internet.defer import ensureDeferred, succeed
from twisted.internet.task import Clock

from tests.support.web.memory_http import Answer, Browser
from tests.support.web.parts import some_parts
from vizd.access.rate_limits import RateLimits
from vizd.daemon.opened_file import open_file
from vizd.daemon.updates import ClusterUpdates
from vizd.diagnosis.incidents.present import Present
from vizd.eventlog.interfaces import ILog
from vizd.folds import Folds
from vizd.incident_file.chunks import Chunk, read_chunks, write_chunk, write_file_header
from vizd.web.admission import Admission
from vizd.web.parts import DaemonParts
from vizd.web.routes import create_root
from vizd.web.site import Root
from vizd.web.stream_parts import create_stream_parts

__all__ = ["Served", "exported", "serve_file", "serve_log", "without_folds"]

_NO_LIMIT = RateLimits(10**9, 10**9, time.monotonic)
_ADMISSION = Admission(request_rates=_NO_LIMIT, loopback_request_rates=_NO_LIMIT)
"""Shared, so that the files of the page are made only once. So it must not limit the rate of requests."""


class Served:
    """Answers requests without a socket."""

    def __init__(self, parts: DaemonParts, root: Root, clock: Clock) -> None:
        self.parts, self.root, self.clock = parts, root, clock

    def get(self, target: str) -> Answer:
        browser = Browser(self.root, self.clock)
        browser.ask(target)
        self.clock.advance(0)
        return browser.heard()

    def json(self, target: str) -> Any:
        answer = self.get(target)
        assert answer.status == 200, (target, answer.body)
        return answer.json


def serve_log(log: ILog, folds: Folds, wall_ms: int = 0, cluster_name: str | None = None) -> Served:
    """Serve a log as a daemon does, without the endpoints about the daemon itself."""
    clock = Clock()
    present = Present(folds.silences, folds.cluster)
    stream = create_stream_parts(
        log, folds.projection, folds.new_projection, ClusterUpdates(folds.insight, folds.incidents, present, log.epoch),
        admission=_ADMISSION, reactor=clock, monotonic=clock.seconds, wall_ms=lambda: wall_ms,
        coalesce_ms=folds.settings.coalesce_ms, max_clients=1,
    )  # fmt: skip
    parts = some_parts(
        **{each.name: getattr(stream, each.name) for each in fields(stream)}, position_text=stream.frames.position_text,
        status_history=folds.cluster.history, storage=folds.storage,
        silences=folds.silences, deliveries=folds.deliveries, past_folds=folds.past,
        coverage=folds.coverage, timeline=folds.timeline, statuses=folds.cluster.statuses, insight=folds.insight,
        incidents=folds.incidents, settings=folds.settings, cluster_name=cluster_name,
        present=present, availability=folds.availability,
    )  # fmt: skip
    return Served(parts, create_root(parts), clock)


def exported(log: ILog, folds: Folds, query: str = "") -> bytes:
    """Return the incident file with which ``/api/export`` answers."""
    answer = serve_log(log, folds, wall_ms=log.head.end_ms or 0).get(f"/api/export{query}")
    assert answer.status == 200, answer.body
    return answer.body


def serve_file(content: bytes, **limits: int) -> Served:
    """Open a file. Raises what ``open_file`` raises."""
    clock, results = Clock(), list[Any]()
    ensureDeferred(open_file(io.BytesIO(content), _ADMISSION, clock, lambda: succeed(None), **limits)).addBoth(
        results.append
    )
    [opened] = results
    if hasattr(opened, "raiseException"):
        opened.raiseException()
    return Served(opened.parts, opened.root, clock)


def without_folds(content: bytes) -> bytes:
    """Return a file with only the chunks that the released versions write."""
    file, number = io.BytesIO(), 0
    write_file_header(file)
    for chunk in read_chunks(io.BytesIO(content)):
        assert isinstance(chunk, Chunk)
        if chunk.head.kind not in ("index", "keyframe"):
            if chunk.head.kind == "header":
                del chunk.items[0]["log"]
            write_chunk(file, replace(chunk.head, number=number), chunk.items)
            number += 1
    return file.getvalue()
