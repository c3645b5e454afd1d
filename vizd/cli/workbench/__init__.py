"""What ``check``, ``sql``, ``summary`` and ``export`` make of a *run*: a time range of a daemon's log, or of a file.

- ``gate`` asks the daemon for its judgement of a run, and prints it, for ``check``.
- ``run`` reads a run as an incident file. ``trace`` writes it in the Trace Event Format.
- ``tables`` has the columns and rows for SQL. ``database`` puts them into DuckDB, and ``figures`` queries them.

Only the last two need the extra ``sql``.
"""
