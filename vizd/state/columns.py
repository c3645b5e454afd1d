"""Converts columns of integers to bytes for keyframes, and back.

The folds keep long lists of numbers as arrays, which need less memory than lists. The bytes are always little-endian,
so that any machine can read a keyframe.
"""

import sys
from array import array

__all__ = ["pack_column", "unpack_column"]


def pack_column(column: array[int]) -> bytes:
    """Return the items as little-endian integers of the column's item size."""
    if sys.byteorder == "big":
        # A copy, because the bytes are swapped in place.
        column = column[:]
        column.byteswap()
    return column.tobytes()


def unpack_column(typecode: str, data: bytes) -> array[int]:
    """Return the column from which ``pack_column`` has made ``data``.

    :param typecode: that of the original ``array``.
    :raises ValueError: the length is not a multiple of the item size.
    """
    column = array(typecode)
    column.frombytes(data)
    if sys.byteorder == "big":
        column.byteswap()
    return column
