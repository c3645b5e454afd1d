"""Sends a signal that does not interrupt the system call of a process's main thread.

The same happens by chance if a signal arrives just before that call. Python runs handlers only in the main thread.
"""

import ctypes
from pathlib import Path

from tests.support.waiting import wait_until

__all__ = ["signal_other_thread"]


def signal_other_thread(pid: int, number: int) -> None:
    """Wait until the process has a second thread and its main thread sleeps. Send the signal to the second thread."""
    threads = Path(f"/proc/{pid}/task")

    def others() -> list[int]:
        return [int(each.name) for each in threads.iterdir() if int(each.name) != pid]

    wait_until(lambda: bool(others()) and "State:\tS" in (threads / f"{pid}/status").read_text())
    assert ctypes.CDLL(None).tgkill(pid, others()[0], number) == 0
