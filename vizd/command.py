"""The command ``vizd``. pipx and ``uv tool install`` do not put ``twistd`` on the PATH."""

import sys

from twisted.scripts.twistd import run

__all__ = ["main"]


def main() -> None:
    """Run ``twistd -n vizd`` with the arguments of this process."""
    sys.argv[1:1] = ["-n", "vizd"]
    run()
