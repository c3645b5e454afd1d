"""Describes the machine and the software versions of a measurement."""

import os
import platform
import re
import shutil
import subprocess
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path

from vizd import __version__

__all__ = ["machine", "versions"]

_PACKAGES = ("Twisted", "autobahn", "grpcio", "protobuf", "msgspec", "msgpack", "zstandard", "websockets", "picows")


def machine() -> str:
    """Return processor, cores, memory and kernel."""
    found = re.search(r"model name\s*:\s*(.+)", Path("/proc/cpuinfo").read_text())
    memory_bytes = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    cores = len(os.sched_getaffinity(0))
    kernel, _, _build = platform.release().partition("-")
    return (
        f"{found[1].strip() if found else platform.machine()}, {cores} cores, {memory_bytes / 2**30:.0f} GiB,"
        f" Linux {kernel}"
    )


def versions() -> str:
    """Return the versions of Python, the daemon, the relevant packages, node and Centrifugo."""
    # The metadata of an editable installation has the version at the time of the installation.
    told = [f"Python {platform.python_version()}", f"norikv-vizd {__version__}"]
    for name in _PACKAGES:
        try:
            told.append(f"{name} {version(name)}")
        except PackageNotFoundError:
            continue
    node = shutil.which("node")
    if node is not None:
        told.append(f"node {subprocess.run([node, '--version'], capture_output=True, text=True).stdout.strip()}")
    centrifugo = shutil.which("centrifugo")
    if centrifugo is not None:
        told.append(subprocess.run([centrifugo, "version"], capture_output=True, text=True).stdout.strip())
    return ", ".join(told)
