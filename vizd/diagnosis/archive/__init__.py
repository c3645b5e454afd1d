"""The archive keeps each incident with its events, for longer than the log does.

``service`` has the class that the daemon uses. Its ``saver`` follows the incidents, and ``plan`` decides when they are
saved and with which events. ``store`` writes and deletes them, ``catalog`` lists them, and ``expiry`` says which are
too old. ``availability_saver`` keeps the record of when all shards took writes.

``disk`` runs the blocking work in a thread. There, ``directory`` reads the files, and writes them with a
``file_writer`` while it has the ``lock``.
"""
