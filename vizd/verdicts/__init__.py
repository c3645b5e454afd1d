"""The verdicts: whether each node is up, and whether each shard takes writes. Nothing else decides this.

``cluster`` reads each window of the log. It passes the evidence on, and has first the nodes and then the shards judged:

- ``members`` collects the evidence about nodes, and ``node_verdict`` and ``absent_nodes`` judge it.
- ``shards`` collects the evidence about shards. ``quorum`` counts their replicas, and ``shard_verdict`` judges them,
  with ``shard_writes`` and ``shard_risk``.
- ``status`` stores the results.

``docs/reference/verdicts.md`` has the tables of all verdicts, and the reasons for them.
"""
