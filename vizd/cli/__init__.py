"""``vizctl``, the command-line client of the daemon.

``main`` is its entry point, and ``commands`` has the commands. The other modules are what these share: options, running
and printing, and the texts of events, incidents and shards.
"""
