"""Find the programs that tests and benchmarks run, other than those of the Python environment.

A test that needs a missing program is skipped. ``python -m tests.parallel --require-programs`` counts it as failed.
"""

import os
import shutil
from pathlib import Path
from unittest import SkipTest

__all__ = ["MissingProgramError", "installed_file", "program"]

PACKAGES = {
    "bash": "bash",
    "chromedriver": "chromium-driver",
    "chromium": "chromium",
    "curl": "curl",
    "firefox-esr": "firefox-esr",
    "git": "git",
    "haproxy": "haproxy",
    "jq": "jq",
    "localedef": "libc-bin",
    "mount": "mount",
    "nginx": "nginx-light",
    "openssl": "openssl",
    "prometheus": "prometheus",
    "prometheus-alertmanager": "prometheus-alertmanager",
    "promtool": "prometheus",
    "redis-cli": "redis-tools",
    "redis-server": "redis-server",
    "setsid": "util-linux",
    "sqlite3": "sqlite3",
    "strace": "strace",
    "systemd-analyze": "systemd",
    "unshare": "util-linux",
}
"""The Debian package of each program. ``.ci/run`` installs the packages of the programs that are missing."""
_NOT_FROM_DEBIAN = {"node": "install Node.js 26 or newer"}
"""How to get each program of which Debian's version is too old."""
_OTHER_NAMES = {"chromium": ("chromium-browser", "google-chrome"), "firefox-esr": ("firefox",)}


class MissingProgramError(SkipTest):
    """A program is not installed. Test runners skip a test that raises this."""

    PREFIX = "not installed: "


def program(name: str) -> str:
    """Return the path of a program of ``PACKAGES`` or ``_NOT_FROM_DEBIAN``.

    :raises MissingProgramError: it is not on the ``PATH``.
    """
    path = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin"  # Debian's nginx and HAProxy are there.
    found = next(filter(None, (shutil.which(each, path=path) for each in (name, *_OTHER_NAMES.get(name, ())))), None)
    if found is None:
        remedy = _NOT_FROM_DEBIAN.get(name) or f"apt-get install {PACKAGES[name]}"
        raise MissingProgramError(f"{MissingProgramError.PREFIX}{name} ({remedy})")
    return found


def installed_file(path: Path, name: str, command: str) -> Path:
    """Return ``path``, which is a file of the package ``name``. ``command`` installs the package.

    :raises MissingProgramError: the file does not exist.
    """
    if not path.exists():
        raise MissingProgramError(f"{MissingProgramError.PREFIX}{name} ({command})")
    return path


def missing_packages() -> list[str]:
    """Return the Debian packages of the programs that are not on the ``PATH``."""
    missing = []
    for name, package in PACKAGES.items():
        try:
            program(name)
        except MissingProgramError:
            missing.append(package)
    return missing


if __name__ == "__main__":
    for each in missing_packages():
        print(each)  # noqa: T201
