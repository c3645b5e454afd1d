"""Stores the latest results in a file beside the document, so that measurements that do not run again are kept."""

from pathlib import Path

import msgspec

from bench.speed.table import Row

__all__ = ["Measured", "Record", "read", "write"]


class Measured(msgspec.Struct):
    """The result of one measurement.

    :ivar when: the date.
    :ivar seconds: the duration.
    :ivar rounds: the option ``--rounds``.
    :ivar run: when the command was started, to tell the results of one run from others; empty if it is not known.
    """

    when: str
    machine: str
    versions: str
    seconds: float
    rows: list[Row] = []
    rounds: int = 3
    run: str = ""


Record = dict[str, Measured]
"""The results by the name of the measurement."""


def read(path: Path) -> Record:
    """Return the stored results; an empty record if the file does not exist.

    :raises msgspec.ValidationError: if the file has another format.
    """
    return msgspec.json.decode(path.read_bytes(), type=Record) if path.exists() else {}


def write(path: Path, record: Record) -> None:
    """Replace the file."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(msgspec.json.format(msgspec.json.encode(record)) + b"\n")
