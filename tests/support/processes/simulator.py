"""The simulated cluster in a process of its own."""

import os
import subprocess
from pathlib import Path

from tests.support.processes import preloaded
from tests.support.processes.daemon import TIMEOUT_S, environment
from tests.support.processes.preloaded import PreloadedProcess

__all__ = ["Cluster", "run_simulator"]


class Cluster:
    """A process of ``vizctl simulate`` that runs until ``stop``. The seed is always the same."""

    def __init__(self, grpc_port: int, *options: str) -> None:
        """:param options: additional options, such as ``--scenario=node-crash``."""
        with Path(os.devnull).open("wb") as nowhere:
            self._process = PreloadedProcess(
                "vizctl", "simulate", f"--grpc=127.0.0.1:{grpc_port}", "--seed=1", *options, cwd=str(Path.cwd()),
                environment=environment(), stdout=nowhere.fileno(), stderr=nowhere.fileno(),
            )  # fmt: skip

    def stop(self) -> None:
        """Kill the process. Events that it has not sent yet are lost."""
        self._process.kill()
        self._process.wait(TIMEOUT_S)


def run_simulator(*options: str) -> subprocess.CompletedProcess[str]:
    return preloaded.run("vizctl", "simulate", *options, environment=os.environ, timeout=TIMEOUT_S)
