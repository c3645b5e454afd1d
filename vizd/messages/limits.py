"""The optional fields with which an answer says what it does not know. An answer inherits those that it can have.

``vizd.messages.fields`` explains the annotations.
"""

from typing import Annotated, NotRequired, TypedDict

from vizd.messages.fields import Format, Ms

__all__ = [
    "MayBeIncomplete",
    "MayBeOutside",
    "MayBeStale",
    "MayBeTruncated",
    "MayBeUnrecorded",
    "Outside",
    "Stale",
    "Unrecorded",
]


class Stale(TypedDict):
    """The daemon stores no new events, so what it knows about the cluster is old."""

    since_ms: Annotated[Ms, "when this began; nothing is known about later times"]
    duration_ms: Annotated[int, "for how long it has lasted"]
    reason: Annotated[str, "why, with the solution if it is known"]
    text: Annotated[str, "the duration and the reason as a sentence"]


class Outside(TypedDict):
    """A requested range, and that of the log."""

    from_ms: Ms | None
    to_ms: Ms | None
    stored_from_ms: Ms
    stored_to_ms: Ms


class Unrecorded(TypedDict):
    """A time of which the daemon has no record: it did not run, stored nothing, or has deleted what it knew."""

    from_ms: Annotated[Ms, "its start; 0 for the time before the record"]
    to_ms: Annotated[Ms, "its end"]


class MayBeStale(TypedDict):
    """An answer that is made from the folds."""

    stale: NotRequired[Annotated[Stale, "only while the daemon stores no new events"]]


class MayBeOutside(TypedDict):
    """An answer about a time range."""

    outside: NotRequired[
        Annotated[
            Outside, "only if the range lies wholly outside the log: the range as it was read, and that of the log"
        ]
    ]


class MayBeUnrecorded(TypedDict):
    """An answer about the past."""

    unrecorded: NotRequired[Annotated[list[Unrecorded], "the requested times of which the daemon has no record"]]


class MayBeTruncated(TypedDict):
    """An answer from data that has a limit."""

    truncated: NotRequired[Annotated[bool, Format.BOOLEAN, "true: there was more data than the daemon keeps"]]


class MayBeIncomplete(MayBeTruncated):
    """An answer from data of which that limit removes the oldest."""

    complete_from_ms: NotRequired[Annotated[Ms, "only with `truncated`: data before this time is missing"]]
