"""The verdicts: whether each node is up, and whether each shard takes writes. Nothing else decides this.

``cluster`` reads each window of the log. It passes the evidence on, and has first the nodes and then the shards judged:

- ``members`` has the evidence about nodes, which comes from ``stream_marks``, ``swim_events`` and ``watch_events``.
  ``node_verdict`` and ``absent_nodes`` judge it.
- ``shards`` collects the evidence about shards, with ``leaders``, ``replicas`` and ``disks``. ``quorum`` counts their
  replicas, and ``shard_verdict`` judges them, with ``shard_writes`` and ``shard_risk``.
- ``status`` stores the results.

``docs/reference/verdicts.md`` has the tables of all verdicts, and the reasons for them.
"""
