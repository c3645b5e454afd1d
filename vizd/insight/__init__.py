"""The findings: problems in the cluster that rules have detected.

``fold`` passes each window of the log to the ``rules``. A ``rule`` only reports for which nodes or shards its condition
holds. Its ``cases`` decide when that has lasted long enough for a ``finding``, and when the finding closes.
``thresholds`` has what users can configure, and ``keyframe`` saves the state for a restart.

Nothing here does I/O or reads a clock. ``docs/reference/insight.md`` lists the rules.
"""
