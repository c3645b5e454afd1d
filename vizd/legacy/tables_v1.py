"""The tables in keyframes of version 1, which ``insight_v1`` and ``incidents_v1`` both read.

Most pieces of such a keyframe are a tag, which names a table, and some of its rows. The rows are decoded only on
request, so tables that are not needed any more are skipped.
"""

from collections.abc import Iterable, Iterator
from functools import reduce
from operator import or_
from typing import Any

import msgspec

from vizd.state.codec import KeyframeCodec

__all__ = ["incidents_codec", "rows_of", "table_types"]


def table_types(*tags: str) -> Any:
    """Return the type that msgspec needs to decode pieces with these tags: a union with one struct for each.

    Each struct is named after its tag, which is how ``rows_of`` finds it.
    """
    types = [msgspec.defstruct(tag, [("rows", msgspec.Raw)], array_like=True, tag=tag) for tag in tags]
    return reduce(or_, types)


def rows_of[T](contents: Iterable[Any], tag: str, row_type: type[T] | Any) -> Iterator[T]:
    """Yield the rows of one table.

    :param contents: the decoded pieces of a part of a keyframe.
    :raises ValueError: the rows can't be read.
    """
    for content in contents:
        if type(content).__name__ == tag:
            yield from msgspec.msgpack.decode(content.rows, type=list[row_type])  # type: ignore[valid-type]


incidents_codec: KeyframeCodec[Any] = KeyframeCodec(
    1, table_types("place", "changes", "reports", "ended", "copies", "records", "incidents")
)
"""Decodes the part ``incidents``. It also has the replicas and Swim's reports, which later moved to ``insight``."""
