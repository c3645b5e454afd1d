"""Runs ``promtool``, which checks and evaluates the rules and queries of Prometheus."""

import subprocess
from pathlib import Path

from tests.support.programs import program

__all__ = ["promtool"]


def promtool(*arguments: str | Path, stdin: str | None = None) -> subprocess.CompletedProcess[str]:
    """Run ``promtool``."""
    command = [program("promtool"), *map(str, arguments)]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=60, check=False)
