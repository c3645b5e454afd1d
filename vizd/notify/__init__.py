"""Notifications about incidents, to chats, mail and pagers.

- What is sent, and when, is decided without I/O. From the incidents and its other ``inputs``, ``schedule`` keeps a
  ``notice`` about each incident, with its ``stake``: how bad it is. The ``outbox`` of each receiver compares this with
  what the receiver has confirmed, and ``pace`` limits the number of messages.
- ``receivers``, ``pagers`` and ``attempt`` send a message with Apprise, in a ``thread``.
- ``service`` connects the two with a ``dispatcher``, which keeps the ``state`` in one of the ``stores``.

Two more modules report that the daemon itself does not work: ``stale_alarm`` and ``heartbeat``.
"""
