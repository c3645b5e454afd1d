"""Waits for a condition, and names it if it does not come true."""

import inspect
import textwrap
import time
from collections.abc import Callable

TIMEOUT_S = 60
_SHORTEST_PAUSE_S, _LONGEST_PAUSE_S = 0.02, 0.1
"""Between two checks. With the shortest pause, requests for the stats of a daemon need a tenth of a core."""


def wait_until(
    is_so: Callable[[], object], timeout_s: float = TIMEOUT_S, explain: Callable[[], str] | None = None
) -> None:
    """Return as soon as ``is_so`` returns true.

    :param explain: returns the text for the error. The default is the source code of ``is_so``.
    :raises AssertionError: the time is over.
    """
    began_s = time.monotonic()
    while not is_so():
        waited_s = time.monotonic() - began_s
        if waited_s >= timeout_s:
            explanation = explain() if explain else source_of(is_so)
            raise AssertionError(f"timed out after {timeout_s:g} s while waiting for:\n{explanation}")
        time.sleep(min(_SHORTEST_PAUSE_S + waited_s / 10, _LONGEST_PAUSE_S))


def source_of(condition: Callable[..., object]) -> str:
    """Return the source code of a function, or the ``repr`` of another callable, such as ``path.exists``."""
    if not inspect.isfunction(condition):
        return repr(condition)
    try:
        source = inspect.getsource(condition)
    except OSError:
        return repr(condition)
    return textwrap.dedent(source).rstrip()
