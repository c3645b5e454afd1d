"""Watches NoriKV nodes that publish nothing: it asks them on their own ports, and publishes the answers as events.

``watcher`` resolves the entries of ``--watch``, and starts an ``address_watcher`` for each IP address. That one asks
with a ``probe``, at the pace of a ``port_loop``, and gets ``answers``. It finds out with ``clusters`` and ``restarts``
which process has answered, and reports a ``trouble`` if the address can't be watched.

``node_reporter`` makes the events, with ``changes`` and ``request_counter``. It publishes them through the
``daemon_link`` on a *stand-in*: a stream with the name and the ``node_number`` of the node.

``docs/reference/watching.md`` has the user's view.
"""
