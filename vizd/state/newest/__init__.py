"""The state: the newest event of each key, such as the leader of each shard. A new dashboard receives it first.

``projection`` computes it from the windows of the log, and stores it in ``entries``. Readers get a ``view``.
"""
