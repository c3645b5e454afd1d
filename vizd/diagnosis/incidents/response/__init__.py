"""How people respond to an open incident: what they know of it, their acknowledgement, and the list of their actions.

An incident changes many times while it lasts, and most changes only add evidence of the same failure. A page for each
change would ring many times for one dead node, and a single page would hide a second one. So this package remembers
what people have been told. Only a change beyond that is *news*. News makes the notifier page, and ends an
acknowledgement.

- ``faults`` names what can be wrong, and ``silenced`` what a silence covers.
- ``known`` keeps the faults that people know, and decides what is news. Its parts are ``known_outage``,
  ``known_losses`` and ``known_loops``.
- ``record`` has what is stored about operators, and ``tracker`` applies their requests and the silences to it.
"""
