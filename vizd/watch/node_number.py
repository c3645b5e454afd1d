"""The number of a node, as NoriKV and the Rust publisher compute it from the node's name.

They use Rust's ``DefaultHasher``, which is SipHash-1-3 with a key of zeros. The standard library of Python offers no
SipHash, so it is written out here, with the names of its specification.
"""

import struct
from functools import lru_cache

__all__ = ["node_number"]

_MASK = 2**64 - 1
_INITIAL_STATE = struct.unpack(">4Q", b"somepseudorandomlygeneratedbytes")
"""The constants of the specification. A key of zeros leaves them as they are."""
_FINAL_ROUNDS = 3
"""The 3 of SipHash-1-3. Its 1 is the number of rounds for each word."""


# The hash is slow in Python, and each answer of a node lists the same names again.
@lru_cache(maxsize=4_096)
def node_number(name: str) -> int:
    """Return the number of the node with this name: the lower 32 bits of its hash."""
    # Rust appends 0xff to a string that it hashes.
    return _siphash_1_3(name.encode() + b"\xff") & 0xFFFF_FFFF


def _siphash_1_3(data: bytes) -> int:
    # The data is hashed in words of 8 bytes. Zeros fill the last word, except for its last byte, which has the length.
    zeros = bytes(7 - len(data) % 8)
    length_byte = bytes([len(data) % 256])
    padded = data + zeros + length_byte
    v0, v1, v2, v3 = _INITIAL_STATE
    for (word,) in struct.iter_unpack("<Q", padded):
        v3 ^= word
        v0, v1, v2, v3 = _sip_round(v0, v1, v2, v3)
        v0 ^= word
    v2 ^= 0xFF
    for _ in range(_FINAL_ROUNDS):
        v0, v1, v2, v3 = _sip_round(v0, v1, v2, v3)
    return v0 ^ v1 ^ v2 ^ v3


def _sip_round(v0: int, v1: int, v2: int, v3: int) -> tuple[int, int, int, int]:
    v0 = (v0 + v1) & _MASK
    v1 = _rotate_left(v1, 13) ^ v0
    v0 = _rotate_left(v0, 32)
    v2 = (v2 + v3) & _MASK
    v3 = _rotate_left(v3, 16) ^ v2
    v0 = (v0 + v3) & _MASK
    v3 = _rotate_left(v3, 21) ^ v0
    v2 = (v2 + v1) & _MASK
    v1 = _rotate_left(v1, 17) ^ v2
    v2 = _rotate_left(v2, 32)
    return v0, v1, v2, v3


def _rotate_left(word: int, bits: int) -> int:
    return ((word << bits) | (word >> (64 - bits))) & _MASK
