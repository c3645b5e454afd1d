"""When all shards took writes, when some did not, and when this is not known.

``fold`` follows the verdicts and writes a ``record`` of periods. ``days`` adds them up for ``/api/availability``.
``unrecorded`` finds the times between them.
"""
