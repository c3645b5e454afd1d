"""The HTTP port: the API, the WebSocket and the built-in page.

A request passes through ``http_channel``, which limits its size and duration, and ``site``, which finds its endpoint.
``base_endpoint`` checks access. Then one of the ``endpoints`` that ``routes`` lists answers, or a ``websocket`` opens.
"""
