"""Random stories of faults and repairs, and a check of the pages against what has really happened.

- ``story`` says what happens, and ``draw`` makes a story from a seed.
- ``play`` runs it in a simulated cluster and daemon, with ``faults`` and ``operators``. ``outcome`` has the result: the
  truth, and what ``receivers`` got.
- ``duties`` derives from the truth what has to ring, and ``reading`` finds what the text of a message names.
- ``judge`` compares the two with the promises of ``docs/reference/promises.md``. Its parts are ``lost_pages``,
  ``needless_pages``, ``open_alerts``, ``acknowledgements``, ``statements``, ``durations`` and ``good_news``.
  They import nothing of the daemon.
- ``timeline`` prints a story beside its messages.
"""
