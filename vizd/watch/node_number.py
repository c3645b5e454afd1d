"""The number of a node, as NoriKV and the Rust publisher compute it from the node's name."""

import struct
from functools import lru_cache

__all__ = ["node_number"]

_MASK = 2**64 - 1
_START = struct.unpack(">4Q", b"somepseudorandomlygeneratedbytes")
"""The state of SipHash with a key of zeros."""


@lru_cache(maxsize=4_096)
def node_number(name: str) -> int:
    """Return the lower 32 bits of Rust's ``DefaultHasher`` for a string: SipHash-1-3 of its bytes and 0xff."""
    data = name.encode() + b"\xff"
    padded = data + bytes(7 - len(data) % 8) + bytes([len(data) % 256])
    a, b, c, d = _START
    for (word,) in struct.iter_unpack("<Q", padded):
        a, b, c, d = _round(a, b, c, d ^ word)
        a ^= word
    c ^= 0xFF
    for _ in range(3):
        a, b, c, d = _round(a, b, c, d)
    return int(a ^ b ^ c ^ d) & 0xFFFF_FFFF


def _round(a: int, b: int, c: int, d: int) -> tuple[int, int, int, int]:
    a, c = (a + b) & _MASK, (c + d) & _MASK
    b, d = _rotate(b, 13) ^ a, _rotate(d, 16) ^ c
    a, c = (_rotate(a, 32) + d) & _MASK, (c + b) & _MASK
    return a, _rotate(b, 17) ^ c, _rotate(c, 32), _rotate(d, 21) ^ a


def _rotate(word: int, bits: int) -> int:
    return (word << bits | word >> (64 - bits)) & _MASK
