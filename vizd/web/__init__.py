"""The HTTP port: the API, the WebSocket and the built-in page.

A request passes through ``http_channel``, which limits its size and duration, and ``site``, which checks access. Then
it reaches one of the ``endpoints`` that ``routes`` lists, or opens a ``websocket``.
"""
