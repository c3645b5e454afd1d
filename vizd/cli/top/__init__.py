"""``vizctl top``: the current status of the cluster on one screen of a terminal.

``run`` reads from the daemon and from the keyboard, and fills a ``Model``. The other modules are pure: ``sections``
turns the model into the parts of the screen, and ``screen`` fits these into the terminal.
"""
