"""Simulated nodes that behave as real NoriKV nodes do, for ``--as-of-today``.

By default, the simulation has *planned* nodes, which report all kinds of events. *Real* nodes do less so far:

- ``reporting``: they report fewer kinds of events, and under other node numbers.
- ``engine``: their engines have a second log, and measure write pressure in another way.
- ``raft``: they forget their terms when they restart.
- ``shard_opener``: they open a shard at its first request. Until then they report nothing about it.
"""
