"""Waits for a condition, and names it if it does not come true."""

import inspect
import textwrap
import time
from collections.abc import Callable

TIMEOUT_S = 60


def wait_until(
    is_so: Callable[[], object], timeout_s: float = TIMEOUT_S, explain: Callable[[], str] | None = None
) -> None:
    """Return as soon as ``is_so`` returns true.

    :param explain: returns the text for the error. The default is the source code of ``is_so``.
    :raises AssertionError: the time is over.
    """
    give_up_s = time.monotonic() + timeout_s
    while not is_so():
        if time.monotonic() >= give_up_s:
            explanation = explain() if explain else source_of(is_so)
            raise AssertionError(f"timed out after {timeout_s:g} s while waiting for:\n{explanation}")
        time.sleep(0.02)  # Leaves the processor to the daemon.


def source_of(condition: Callable[..., object]) -> str:
    """Return the source code of a function, or the ``repr`` of another callable, such as ``path.exists``."""
    if not inspect.isfunction(condition):
        return repr(condition)
    try:
        source = inspect.getsource(condition)
    except OSError:
        return repr(condition)
    return textwrap.dedent(source).rstrip()
