"""The values in the result of a query, as cells of text, CSV and JSON."""

from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any

from vizd.cli.output import encode_json, json_text
from vizd.cli.spreadsheet import MAX_EXACT_NUMBER, csv_cell

__all__ = ["as_csv", "as_json", "as_text"]

_BYTE_TEXTS = [chr(byte) if 32 <= byte < 127 and byte not in b"\\'\"" else f"\\x{byte:02X}" for byte in range(256)]
"""As in DuckDB's own text of a BLOB, which a query can cast back."""


def as_text(value: Any) -> str:
    """Return a value as a cell of a table."""
    plain = _plain(value)
    if plain is None:
        return "NULL"
    return str(plain) if isinstance(plain, str | float) else encode_json(plain).decode()


def as_csv(value: Any) -> str:
    """Return a value as a cell of CSV. A list, a struct and a map become JSON."""
    if value is None:
        return ""
    return csv_cell(as_text(value) if isinstance(value, list | tuple | dict) else _plain(value))


def as_json(value: Any) -> str:
    """Return a value as JSON."""
    return json_text(_plain(value))


def _plain(value: Any) -> Any:
    """Return a value of DuckDB in the types of JSON. A time has the form in which ``vizctl`` prints all times."""
    match value:
        case None | int() | float() | str():
            return value
        case datetime():
            precision = "microseconds" if value.microsecond % 1_000 else "milliseconds"
            if value.tzinfo is None:
                return value.isoformat(timespec=precision)
            return value.astimezone(UTC).isoformat(timespec=precision).replace("+00:00", "Z")
        case Decimal():
            is_float_exact = abs(value) <= MAX_EXACT_NUMBER and Decimal(repr(float(value))) == value
            return float(value) if is_float_exact else value
        case list() | tuple():
            return list(map(_plain, value))
        case dict():
            return {_string(key): _plain(item) for key, item in value.items()}
    return _string(value)


def _string(value: Any) -> str:
    if isinstance(value, bytes):
        return "".join(_BYTE_TEXTS[byte] for byte in value)
    # Python would print minus 1 s as "-1 day, 23:59:59".
    if isinstance(value, timedelta) and value < timedelta(0):
        return f"-{-value}"
    return str(value)
