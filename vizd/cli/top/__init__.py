"""``vizctl top``: the current status of the cluster on one screen of a terminal.

``run`` reads from the daemon and from the keyboard, and fills the ``model``, which includes the event ``rates``. The
other modules are pure: ``verdict``, ``node_table`` and ``sections`` turn the model into the parts of the screen, and
``screen`` fits these into the terminal.
"""
