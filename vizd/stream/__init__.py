"""What each WebSocket client receives from the log. The package has no socket and no clock; ``vizd.web`` adds them.

Start with ``session``, which is one client. Its live stream is a cursor of ``live`` or, if the client has limited its
bandwidth, of ``budget``. ``frames`` and ``groups`` let equal clients share the work.
"""
