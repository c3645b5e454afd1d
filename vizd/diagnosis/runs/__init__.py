"""Judges a *run*, which is a time range of the log, for ``vizctl check``.

Incidents are made for paging: they wait, ignore a quick restart, and have one cause for many problems. A test needs
each problem, so a run is judged by its findings and by the crashes of its processes.

- ``judgement`` has the function ``judge_run``, which the other modules serve.
- ``run`` finds the range, and ``processes`` collects what its marks show.
- ``criteria`` says which problems are excepted, and ``problems`` which ones belong to the range.
- ``pending`` and ``last_nodes`` are about the end of the range, and ``missing_data`` about what the log lacks.
"""
