"""``/ws/events``: connects the sessions of ``vizd.stream`` to their sockets.

``endpoint`` checks the opening request, ``protocol`` speaks WebSocket, ``dashboard`` is one client, ``clients`` has all
of them, and ``client_waker`` wakes them when the log grows. The other modules are parts of these five.
"""
