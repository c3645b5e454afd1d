"""Reproducible random input: a seed, a number of rounds, and changes to valid bytes."""

import os
import random
import time
from collections.abc import Iterator

__all__ = ["SEED", "mutated", "rounds"]

SECONDS = float(os.environ.get("VIZD_FUZZ_SECONDS", "0"))
"""If this is set, each test continues until it has run for this time."""
SEED = int(os.environ.get("VIZD_FUZZ_SEED", "9"))


def rounds(count: int) -> Iterator[tuple[str, random.Random]]:
    """Yield at least ``count`` rounds: a label for error messages, and random numbers."""
    ends_s = time.monotonic() + SECONDS
    number = 0
    while time.monotonic() < ends_s or number < count:
        yield f"VIZD_FUZZ_SEED={SEED}, round {number}", random.Random(SEED * 1_000_003 + number)
        number += 1


def mutated(good: bytes, choose: random.Random) -> bytes:
    """Return ``good`` with one to eight changes: bytes changed, deleted, inserted or repeated, or the end cut."""
    raw = bytearray(good)
    for _ in range(choose.randint(1, 8)):
        at, length = choose.randrange(len(raw) + 1), choose.randint(1, 16)
        does = choose.randrange(5)
        if does == 0 and at < len(raw):
            raw[at] ^= 1 << choose.randrange(8)
        elif does == 1:
            del raw[at : at + length]
        elif does == 2:
            raw[at:at] = choose.choice((choose.randbytes(length), b"\xff" * length, b"\x00" * length))
        elif does == 3:
            raw[at:at] = raw[at : at + length]
        elif choose.random() < 0.2:
            del raw[at:]
    return bytes(raw)
