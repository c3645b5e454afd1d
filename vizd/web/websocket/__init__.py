"""``/ws/events``: connects the sessions of ``vizd.stream`` to their sockets.

``endpoint`` checks the opening request, ``protocol`` speaks WebSocket, ``dashboard`` is one client, and ``clients``
wakes all of them when the log grows. The other modules are parts of these four.
"""
