"""Watches NoriKV nodes that publish nothing: it asks them on their own ports, and publishes the answers as events.

``watcher`` resolves the entries of ``--watch``, and starts an ``address_watcher`` for each IP address. That one asks
with a ``probe``, and makes events from the ``answers`` with ``changes`` and ``request_counter``. It publishes them on a
*stand-in*: a stream with the name and the number of the node. ``docs/reference/watching.md`` has the user's view.
"""
