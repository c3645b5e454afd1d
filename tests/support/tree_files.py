"""Lists the files of the project, in a clone or in a downloaded archive."""

import subprocess
import tempfile
from pathlib import Path

from tests.support.paths import ROOT
from tests.support.programs import program

__all__ = ["tree_files"]

PATIENCE_S = 60
"""Only ends a call of git that hangs."""


def tree_files(root: Path = ROOT) -> list[str]:
    """Return the paths, relative to ``root``, of all files that git does not ignore, whether committed or not."""
    listing = ("ls-files", "-z", "--cached", "--others", "--exclude-standard")
    if (root / ".git").exists():
        # A clone has its own list of ignored files, in ``.git/info/exclude``.
        names = _run_git(root, *listing)
    else:
        # Git needs a repository to apply ``.gitignore``, and an empty one will do.
        with tempfile.TemporaryDirectory(prefix="vizd-git-") as repository:
            _run_git(root, "init", "--bare", repository)
            names = _run_git(root, f"--git-dir={repository}", "--work-tree=.", *listing)
    return [name for name in names.split("\0") if (root / name).is_file()]


def _run_git(folder: Path, *arguments: str) -> str:
    command = [program("git"), "-c", "safe.directory=*", *arguments]
    return subprocess.run(command, cwd=folder, capture_output=True, check=True, text=True, timeout=PATIENCE_S).stdout
