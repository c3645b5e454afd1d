"""``vizctl top``: the current status of the cluster on one screen of a terminal.

``run`` reads from the daemon, and ``terminal`` reads the keyboard and redraws the screen. The other modules do no I/O:

- ``model`` holds what the daemon has sent, and ``rates`` counts its events.
- ``verdict``, ``node_table`` and ``sections`` turn the model into the parts of the screen.
- ``screen`` fits these parts into the size of the terminal.
"""
