"""Which shard a key belongs to in NoriKV: a jump hash of its XXH64 with the seed 0."""

from collections.abc import Set
from itertools import count

import xxhash

__all__ = ["keys_of", "shard_of"]

_MULTIPLIER = 2_862_933_555_777_941_757
"""That of the random numbers in Lamping and Veach, "A Fast, Minimal Memory, Consistent Hash Algorithm"."""


def shard_of(key: str, total_shards: int) -> int:
    """Return the shard of a key."""
    state = xxhash.xxh64_intdigest(key.encode(), seed=0)
    shard = next_shard = 0
    while next_shard < total_shards:
        shard = next_shard
        state = (state * _MULTIPLIER + 1) % 2**64
        next_shard = int((shard + 1) * (2**31 / ((state >> 33) + 1)))
    return shard


def keys_of(shards: Set[int], total_shards: int) -> dict[int, str]:
    """Return a key of letters and digits for each of some shards, in their order.

    :raises ValueError: one is not below ``total_shards``.
    """
    if max(shards, default=-1) >= total_shards:
        raise ValueError(f"shard {max(shards)} is in use, but the node has only {total_shards:,} shards")
    keys: dict[int, str] = {}
    candidates = (f"vizd{number}" for number in count())
    while len(keys) < len(shards):
        key = next(candidates)
        shard = shard_of(key, total_shards)
        if shard in shards:
            keys.setdefault(shard, key)
    return dict(sorted(keys.items()))
