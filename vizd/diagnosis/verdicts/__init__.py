"""The verdicts: whether each node is up, and whether each shard takes writes. Nothing else decides this.

Start reading at ``cluster``. It turns each window of the log into evidence, and then the nodes and the shards are
judged, in this order:

- ``members`` keeps the evidence about nodes, which comes from ``stream_marks``, ``swim_events``, ``watch_events`` and
  ``node_timeouts``. ``node_verdict`` and ``absent_nodes`` judge the nodes, and ``daemon_load`` whether the daemon keeps
  up with them. ``reports`` stores which nodes can't reach each other, and ``partitions`` finds the sides.
- ``client_writes`` finds the nodes on which the writes of clients fail, with the help of ``write_failures``.
- ``shard_store`` keeps the evidence about shards. ``shard_events`` collects it, with the help of ``leaders``,
  ``replicas``, ``replica_fsyncs`` and ``disks``. ``disk_pauses`` judges the disks that have no fsyncs, and
  ``disk_probes`` has what the nodes report about them, with the trend of their ``free_space``.
- ``shards`` decides which shards need a new verdict, and ``quorum`` counts their replicas. ``shard_verdict`` makes the
  verdict from the answers of ``shard_leader``, ``shard_writes`` with ``shard_recovery``, and ``shard_risk`` with
  ``risk_rules``. ``new_writes`` overrules these answers if a shard applies writes nevertheless.
- ``status`` stores the verdicts, and ``status_history`` the earlier ones.
- ``timings`` has how long NoriKV takes to suspect a node, to elect a leader or to start.
- ``labels`` names the nodes in sentences, and ``phrases`` has other parts of sentences.

``docs/reference/verdicts.md`` has the tables of all verdicts. ``docs/internals/verdicts.md`` has the reasons for them,
and says which evidence outranks which.
"""
