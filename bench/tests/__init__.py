"""Tests of the benchmarks, mainly of the parts that check the daemon."""

import tests  # noqa: F401 -- it sets up a process that runs trial
