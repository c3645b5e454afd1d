"""Finds out why a gRPC call has ended, although grpcio can replace its status with a wrong one."""

import asyncio
import contextlib
from collections.abc import Coroutine
from typing import Any

import grpc.aio

__all__ = ["ReceivedStatus"]

_FAILED_WRITE = (grpc.StatusCode.INTERNAL, "Internal error from Core")
"""The status that grpcio makes up for a call if a write fails."""


class ReceivedStatus:
    """The status with which the daemon or the network has ended a call.

    The call itself may report another one. If a write meets the end of the call, grpcio sets two statuses, in either
    order: the received one and ``_FAILED_WRITE``. The call keeps only the later one, but runs its callbacks for both.
    So this class reads the status in a callback, and keeps the first one that is not ``_FAILED_WRITE``.
    """

    def __init__(self, call: grpc.aio.Call) -> None:
        self._call = call
        self._status = _FAILED_WRITE
        self._is_received = asyncio.Event()
        call.add_done_callback(self._read)

    async def wait(self, timeout_s: float) -> tuple[grpc.StatusCode, str]:
        """Return the code and the details, after the call has ended.

        :param timeout_s: the maximum time to wait for the received status. Without it, the result is ``_FAILED_WRITE``.
        """
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                await self._is_received.wait()
        # In rare cases, grpcio sets the received status without a callback.
        if self._call.done():
            self._read(self._call)
        return self._status

    def _read(self, call: grpc.aio.Call) -> None:
        # A callback cannot await, and a later task could find the other status.
        code = _result_now(call.code())
        details = _result_now(call.details()) or ""
        status = (code, details)
        if status != _FAILED_WRITE and not self._is_received.is_set():
            self._status = status
            self._is_received.set()


def _result_now(coroutine: Coroutine[Any, Any, Any]) -> Any:
    """Return the result of a coroutine that has nothing to wait for."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise RuntimeError(f"{coroutine!r} has no result yet")
