"""How long the property tests search.

By default they try few examples, and always the same, so that the tests are quick and reproducible.
``SEARCH=50 trial tests.stream.test_invariants`` tries 50 times as many examples, chosen at random.
Tests import ``given`` from here, so that these defaults are set before it is used.
"""

import os

from hypothesis import HealthCheck, given, settings

__all__ = ["SEARCH", "examples", "given"]

SEARCH = float(os.environ.get("SEARCH", "1"))
"""The factor for the number of examples."""


def examples(count: int, *, steps: int = 50) -> settings:
    """Return the settings of a property test that tries ``count`` examples, multiplied by ``SEARCH``.

    :param steps: the largest number of steps in an example of a state machine.
    """
    return settings(
        # Hypothesis would take the other settings from another profile if a variable such as CI is set.
        parent=settings.get_profile("default"),
        # These two would judge the speed of the machine.
        deadline=None,
        suppress_health_check=[HealthCheck.too_slow],
        derandomize="SEARCH" not in os.environ,
        max_examples=max(1, round(count * SEARCH)),
        stateful_step_count=steps,
    )


settings.register_profile("norikv-vizd", examples(25))
settings.load_profile("norikv-vizd")
