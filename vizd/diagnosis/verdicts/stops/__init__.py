"""Whether nodes may be stopped without an outage. Nothing here changes the evidence.

``stop_judge`` decides it. It takes the ``obstacles`` of each replica from ``replica_checks``. That asks ``proofs``
whether a replica has caught up, which can use a ``sample`` of what the nodes did after the question. ``spares`` counts
the working replicas by the same checks, and ``open_shards`` lists the open ones.
"""
