"""Notifications about incidents. ``notice`` and ``schedule`` decide what is sent and when, without I/O."""
