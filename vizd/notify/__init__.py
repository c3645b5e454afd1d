"""Notifications about incidents, to chats, mail and pagers.

- What is sent, and when, is decided without I/O. ``schedule`` compares the ``stake`` of each incident with what a
  receiver has confirmed, ``notice`` makes the message, and ``pace`` limits how many there are.
- ``receivers``, ``pagers`` and ``attempt`` send it with Apprise.
- ``service`` connects the two with a ``dispatcher``, which keeps the ``state`` in one of the ``stores``.

Two more modules report that the daemon itself does not work: ``stale_alarm`` and ``heartbeat``.
"""
