"""How much memory MessagePack needs when it is decoded.

One byte can become a dictionary, and compresses to almost nothing. So the size of a file says little about its memory,
and its values are counted before they are decoded.
"""

import msgpack

__all__ = ["MAX_VALUES", "check_depth", "check_value_count", "decoded_bytes"]

MAX_VALUES = 1_000_000
"""At most so many values are decoded at once. A chunk with the largest window has under half as many."""
_CONTAINER_BYTES = 200
"""The memory of a dictionary with few items. A list or an object is smaller."""
_VALUE_BYTES = 60
"""The memory of a number or an empty string, and of the reference to it."""

# The bytes with which an array or a map can start in MessagePack: the short forms, and those with 16 and 32 bits.
_ARRAYS = frozenset([*range(0x90, 0xA0), 0xDC, 0xDD])
_MAPS = frozenset([*range(0x80, 0x90), 0xDE, 0xDF])


def check_value_count(data: bytes, max_values: int = MAX_VALUES) -> None:
    """Check that ``data`` may be decoded at once.

    :raises ValueError: it has too many values.
    """
    # Each value has at least one byte, so the usual chunk needs no counting.
    if len(data) > max_values:
        decoded_bytes(data, max_values)


def check_depth(data: bytes) -> None:
    """Check that ``data`` has at most the 1,024 levels of nesting that ``msgpack`` reads. A daemon writes about ten.

    ``msgspec`` reads as many levels as fit on the stack, so a later reader of the same value could fail.

    :raises ValueError: it has more.
    """
    unpacker = msgpack.Unpacker(max_buffer_size=len(data))
    unpacker.feed(data)
    try:
        unpacker.skip()
    except msgpack.StackError:
        raise ValueError("the chunk is nested too deeply") from None
    except ValueError, msgpack.UnpackException:
        # The decoder reports the error.
        return


def decoded_bytes(data: bytes, max_values: int = MAX_VALUES) -> int:
    """Return the estimated memory of ``data`` after decoding, in bytes. Invalid data counts up to its first error.

    :raises ValueError: it has too many values.
    """
    unpacker = msgpack.Unpacker(max_buffer_size=len(data))
    unpacker.feed(data)
    # Each header of a list or a map announces more values.
    values = 1
    read_values = 0
    containers = 0
    while read_values < values:
        try:
            first_byte = data[unpacker.tell()]
            if first_byte in _ARRAYS:
                values += unpacker.read_array_header()
                containers += 1
            elif first_byte in _MAPS:
                values += 2 * unpacker.read_map_header()
                containers += 1
            else:
                unpacker.skip()
        except IndexError, ValueError, msgpack.UnpackException:
            # The decoder reports the error.
            break
        if values > max_values:
            raise ValueError(f"the chunk has more than {max_values:,} values")
        read_values += 1
    return len(data) + containers * _CONTAINER_BYTES + values * _VALUE_BYTES
