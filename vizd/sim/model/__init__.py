"""The parts of a simulated cluster. They run in simulated time, and report the events that real nodes would.

- ``context`` has what all parts share: the scheduler, the random numbers, and the sink for events.
- ``membership`` has the faults of the nodes, and ``swim`` what the other nodes notice of them.
- ``raft`` elects the leaders of the shards, and ``shard_moves`` moves their replicas.
- ``engine`` simulates the storage of a ``replica``, with ``flush``, ``compaction`` and ``write_pressure``.
- ``readings`` makes the frequent events, such as fsyncs, in the form that ``encoded`` defines.
- ``collector`` receives all events, and adds readings up to the requested rate.
- ``uplink`` says how the process of a node publishes.
- ``real_nodes`` has the variants of these parts for ``--as-of-today``.
"""
