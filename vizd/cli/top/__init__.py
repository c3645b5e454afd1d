"""``vizctl top``: the current status of the cluster on one screen of a terminal.

``run`` reads from the daemon, and ``terminal`` reads the keyboard and redraws the screen. The other modules do no I/O:

- ``model`` holds what the daemon has sent, with a ``node_row`` for each node and the ``rates`` of events.
- ``waiting`` holds back summaries and statuses for the model, until they can be shown together.
- ``verdict``, ``node_table``, ``sections`` and ``shard_sections`` turn the model into the parts of the screen.
  ``lines`` has their headings, lists and styles.
- ``screen`` fits these parts into the size of the terminal.
"""
