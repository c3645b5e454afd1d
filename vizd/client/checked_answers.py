"""Checks an answer of the daemon against its declaration in ``vizd.messages``.

A wrong type would otherwise end a command with a traceback and the status 1, which some commands use for "no".
"""

from typing import Any, cast

import msgspec

from vizd.client.errors import VERSION_ADVICE, DaemonError
from vizd.messages.history import Batch, GapItem, HistoryItem, Totals
from vizd.messages.statuses import Cluster, NodeStatus, ShardStatus

__all__ = ["NotUnderstood", "checked", "checked_cluster", "checked_history_item"]

_HISTORY_ITEMS = {"events": Batch, "gap": GapItem, "total_events": Totals}
"""Each kind of item, by a field that only it has."""


class NotUnderstood(DaemonError):
    """An answer has another shape than that of a daemon, so asking again would not help."""


def checked[T](declaration: type[T], answer: Any, url: str) -> T:
    """Return an answer unchanged, and so with the further fields of a newer daemon.

    :raises NotUnderstood: a declared field is missing, has another type, or is outside its range.
    """
    try:
        msgspec.convert(answer, declaration)
    except msgspec.ValidationError as error:
        raise NotUnderstood(f"{url}: the answer is not understood ({error}); {VERSION_ADVICE}") from None
    return cast(T, answer)


def checked_cluster(answer: dict[str, Any], url: str) -> Cluster:
    """As ``checked``, for an answer that has statuses of both nodes and shards in one list."""
    cluster = checked(Cluster, answer, url)
    statuses = checked(list[dict[str, Any]], cluster["statuses"], url)
    checked(list[NodeStatus], [status for status in statuses if "node" in status], url)
    checked(list[ShardStatus], [status for status in statuses if "node" not in status], url)
    return cluster


def checked_history_item(item: dict[str, Any], url: str) -> HistoryItem:
    """As ``checked``. A further kind of item, from a newer daemon, passes."""
    for field, declaration in _HISTORY_ITEMS.items():
        if field in item:
            checked(declaration, item, url)
    return cast(HistoryItem, item)
