"""How people respond to an open incident: what they know of it, their acknowledgement, and the story of their actions.

- ``faults`` names what can be wrong, and ``silenced`` what a silence covers.
- ``known`` keeps the faults that people know, and decides what is news. News makes the notifier page, and ends an
  acknowledgement. Its parts are ``known_outage``, ``known_losses`` and ``known_loops``.
- ``record`` has what is stored about operators, and ``tracker`` applies their requests and the silences to it.
"""
