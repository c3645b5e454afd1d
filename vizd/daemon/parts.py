"""Joins the stream's parts, the folds and the status, for the endpoints of a daemon or of an opened incident file."""

from collections.abc import Callable
from dataclasses import fields
from typing import Protocol

from vizd.actions.all_actions import Actions
from vizd.diagnosis.archive.service import Archive
from vizd.diagnosis.incidents.present import Present
from vizd.diagnosis.incidents.stop_answers import StopAnswers
from vizd.folds import Folds
from vizd.messages.daemon import Health, Ready, Stats
from vizd.monitoring.metrics import Exposition
from vizd.web.parts import DaemonParts
from vizd.web.stream_parts import StreamParts

__all__ = ["Status", "create_parts"]


class Status(Protocol):
    """What a daemon or an opened file says about itself.

    :ivar cluster_name: the value of ``--cluster-name``.
    """

    cluster_name: str | None

    def health(self) -> tuple[int, Health]:
        """Return the HTTP status and the body of ``/health``."""

    def ready(self) -> tuple[int, Ready]:
        """Return the HTTP status and the body of ``/ready``."""

    def stats(self) -> Stats:
        """Return the body of ``/api/stats``."""


def create_parts(
    stream: StreamParts,
    folds: Folds,
    present: Present,
    status: Status,
    metrics: Exposition,
    ask_about_stops: Callable[[Callable[[StopAnswers], None]], None],
    archive: Archive | None = None,
    actions: Actions | None = None,
) -> DaemonParts:
    """Return what the HTTP endpoints read."""
    stream_fields = {field.name: getattr(stream, field.name) for field in fields(stream)}
    return DaemonParts(
        **stream_fields,
        position_text=stream.frames.position_text,
        present=present,
        ask_about_stops=ask_about_stops,
        archive=archive,
        actions=actions,
        coverage=folds.coverage,
        timeline=folds.timeline,
        statuses=folds.cluster.statuses,
        status_history=folds.cluster.history,
        storage=folds.storage,
        insight=folds.insight,
        incidents=folds.incidents,
        silences=folds.silences,
        deliveries=folds.deliveries,
        availability=folds.availability,
        health=status.health,
        ready=status.ready,
        stats=status.stats,
        cluster_name=status.cluster_name,
        metrics=metrics.response,
        settings=folds.settings,
        past_folds=folds.past,
    )
