"""How people respond to an open incident: what they know of it, their acknowledgement, and the story of their actions.

- ``faults`` names what can be wrong, and ``silenced`` what a silence covers.
- ``known`` keeps the faults that people know, and decides what is news. Its shards are in ``known_outage``. News makes
  the notifier page, and ends an acknowledgement.
- ``record`` has what is stored about operators, and ``tracker`` applies their requests and the silences to it.
"""
