"""The parts of a daemon for the test of one endpoint."""

from dataclasses import fields
from typing import Any

from vizd.web.admission import Admission
from vizd.web.parts import DaemonParts

__all__ = ["some_parts"]


def some_parts(admission: Admission, **parts: Any) -> DaemonParts:
    """Return these parts. All others are ``None``, so an endpoint that reads one of them fails."""
    return DaemonParts(**{each.name: None for each in fields(DaemonParts)} | {"admission": admission} | parts)
