"""Runs a function in a new process, so that earlier allocations do not affect memory measurements."""

import ctypes
import gc
import multiprocessing
import os
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor

from bench.harness.cores import SERVER, on
from bench.harness.daemon import rss_bytes

__all__ = ["in_fresh_process", "settled_rss_bytes"]


def in_fresh_process[**Given, Found](
    function: Callable[Given, Found], *arguments: Given.args, **named: Given.kwargs
) -> Found:
    """Run ``function`` in a new process on the server's core and return its result."""
    context = multiprocessing.get_context("spawn")
    with on(SERVER), ProcessPoolExecutor(1, mp_context=context) as pool:
        return pool.submit(function, *arguments, **named).result()


def settled_rss_bytes() -> int:
    """Return the resident memory of this process after all free memory was returned to the system."""
    gc.collect()
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None)  # musl does not have it and returns memory by itself.
    if trim is not None:
        trim(0)
    return rss_bytes(os.getpid())
