"""The findings: problems in the cluster that rules have detected.

- ``fold`` passes each window of the log to the rules.
- ``rule`` has their base class, and ``rules`` has the rules themselves. A rule only reports for which nodes or shards
  its condition holds. Its ``traits`` say what that means for incidents.
- ``cases`` keeps a ``case`` for each of these. It decides when a condition has held long enough for a ``finding``, and
  when the finding closes. Its timers are in ``schedule``.
- ``thresholds`` has what users can configure, and ``keyframe`` saves the state for a restart.

Nothing here does I/O or reads a clock. ``docs/reference/insight.md`` lists the rules.
"""
