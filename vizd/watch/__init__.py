"""Watches NoriKV nodes that publish nothing: it asks them on their own ports, and publishes the answers as events.

The events of a node go to a *stand-in*: a stream to the daemon that has the node's name and number.

- ``address`` parses the entries of ``--watch``. ``watcher`` follows them to their IP addresses.
- ``names`` resolves them, and uses ``last_addresses`` while DNS fails.
- ``address_watcher`` watches one IP address, and decides which node is there.
- ``watched_node`` follows that node through its silences and restarts. ``restarts`` recognizes a new process.
- ``node_check`` recognizes a load balancer and, with ``clusters``, a node of another cluster.
- ``probe`` sends the questions, ``port_loop`` sets their pace, and ``answers`` parses what comes back.
- ``changes`` and ``request_counter`` turn the answers into events. ``node_number`` gives each node its number in them.
- ``node_reporter`` publishes the events, on streams that ``daemon_link`` opens.
- ``hang_check`` notices that the daemon of these streams hangs.
- ``trouble`` reports an address that can't be watched.

``docs/reference/watching.md`` describes the watcher for users.
"""
