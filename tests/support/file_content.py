"""Counts what an incident file contains, as a download does while it receives the file."""

from contextlib import suppress
from typing import BinaryIO

from vizd.incident_file.chunks import NotAnIncident, find_chunks
from vizd.incident_file.content import ContentCounter, Exported

__all__ = ["read_content"]


def read_content(file: BinaryIO) -> Exported | None:
    """Return what an incident file contains; ``None`` if it is damaged or not complete."""
    counter = ContentCounter()
    with suppress(NotAnIncident):
        for chunk in find_chunks(file):
            counter.add(chunk)
    return counter.exported
