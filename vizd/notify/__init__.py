"""Notifications about incidents.

``stake``, ``notice``, ``pace`` and ``schedule`` decide what is sent and when, without I/O. ``receivers``,
``pagers`` and ``attempt`` send it with Apprise. ``service`` connects them.
"""
