"""The archive keeps each incident with its events, for longer than the log does.

``service`` has the class that the daemon uses. Its ``saver`` saves the incidents: ``plan`` decides when and with which
events, and ``directory`` writes the files while it has the ``lock``. ``catalog`` lists the saved incidents, and
``expiry`` says which are too old. ``availability_saver`` keeps the record of when all shards took writes.
"""
