"""The state: the newest event of each key, such as the leader of each shard. A new dashboard receives it first.

Start with ``projection``, which computes it from the windows of the log. ``keys`` says which events replace each other,
``entries`` stores the newest ones, and ``bounded`` limits them. Readers get a ``view``.
"""
