"""Connects the actions of operators with the log and the folds of a daemon."""

from collections.abc import Callable

from vizd.actions.acknowledgements import AcknowledgementActions
from vizd.actions.all_actions import Actions
from vizd.actions.removals import RemovalActions
from vizd.actions.silences import SilenceActions
from vizd.actions.store import RequestStore
from vizd.coalescer import Coalescer
from vizd.daemon.cluster_queries import ClusterQueries
from vizd.daemon.context import Context
from vizd.eventlog.interfaces import ILog

__all__ = ["create_actions"]


def create_actions(
    context: Context, log: ILog, queries: ClusterQueries, coalescer: Coalescer, is_draining: Callable[[], bool]
) -> Actions:
    """Return the actions. The folds must listen to the log already."""

    def obstacle() -> str | None:
        return "the daemon is shutting down" if is_draining() else queries.stall_text()

    def now_ms() -> int:
        return max(context.wall_ms(), log.head.end_ms or 0)

    store = RequestStore(coalescer, obstacle, context.reactor, now_ms)
    log.listen(store.process_window)
    folds = queries.folds
    return Actions(
        silences=SilenceActions(store, folds.silences, queries.stored_members, now_ms),
        acknowledgements=AcknowledgementActions(store, folds.incidents),
        removals=RemovalActions(store, queries.stored_members),
    )
