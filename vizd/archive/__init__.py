"""The archive keeps each incident with its events, for longer than the log does.

``service`` follows the incidents. ``plan`` decides when one is saved and with which events, and ``directory`` writes
the files while it has the ``lock``. ``catalog`` lists what is saved, and ``expiry`` says when it is too old.
"""
