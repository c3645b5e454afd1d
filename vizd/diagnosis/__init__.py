"""The diagnosis: the half of the daemon that draws conclusions from the events.

- ``verdicts`` judges which nodes are up, and which shards have a leader and take writes.
- ``engines`` keeps what the storage engines of the nodes did over time.
- ``findings`` has the rules that detect problems.
- ``incidents`` groups the findings with one cause, and writes the sentences about them.
- ``availability`` adds up when all shards took writes.
- ``archive`` keeps each incident as a file.
- ``notify`` sends the messages about incidents.

The other half, the stream, imports nothing of this package.
"""
