"""What the storage engines did over time, for ``/api/storage``. Pure: no clock, threads or sockets.

``fold`` keeps a ``span_history`` and the ``activity`` of the shards. ``lanes``, ``heat`` and ``fsyncs`` make the three
answers. The spans themselves come from ``vizd.diagnosis.verdicts.storage.spans``.
"""
