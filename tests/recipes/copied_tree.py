"""A copy of the tree, in which a test changes files as a recipe says."""

import importlib.util
import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.support.processes.child import Child
from tests.support.programs import installed_file
from tests.support.runner import restart_test_timeout
from tests.support.tree_files import tree_files
from tools.page_bundle import ESBUILD, INSTALL_COMMAND

__all__ = ["CopiedTree"]

ROOT = Path(__file__).parents[2]
NODE_MODULES = "tests/page/node_modules"


def _copy_tree(destination: Path) -> None:
    """Copy the files of the project to ``destination``, without ``.git``."""
    for name in tree_files():
        target = destination / name
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(ROOT / name, target)
        if target.suffix == ".py":
            _copy_bytecode(ROOT / name, target)


def _copy_bytecode(source: Path, target: Path) -> None:
    """Spare the copy of a module its compilation. Python ignores the bytecode once the file has changed."""
    compiled, copied = (Path(importlib.util.cache_from_source(str(each))) for each in (source, target))
    if compiled.exists():
        copied.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(compiled, copied)


class CopiedTree:
    """A copy of the tree. Its modules are imported instead of the installed ones in all commands that ``run`` runs.

    :ivar root: the folder of the copy.
    """

    def __init__(self, root: Path) -> None:
        """
        :param root: a folder that does not exist yet.
        """
        self.root = root.resolve()
        installed_file(ESBUILD, "esbuild", INSTALL_COMMAND)  # For tools/generate.py.
        _copy_tree(self.root)
        (self.root / NODE_MODULES).symlink_to(ROOT / NODE_MODULES)

    def read(self, path: str) -> str:
        """Return the text of a file."""
        return (self.root / path).read_text(encoding="utf-8")

    def insert(self, path: str, text: str, before: str) -> None:
        """Insert ``text`` into a file in front of ``before``, which occurs once."""
        content = self.read(path)
        assert content.count(before) == 1, f"{path} has {before!r} {content.count(before)} times"
        (self.root / path).write_text(content.replace(before, text + before), encoding="utf-8")

    def run(self, *command: str) -> str:
        """Run a command in the copy, and return its output. ``python`` is the interpreter of this process.

        :raises TimeoutError: the command has printed nothing for the time that ``Child`` allows.
        """
        settings = ("VIZCTL_", "VIZD_", "COLUMNS")
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(settings)}
        arguments = [sys.executable if each == "python" else each for each in command]
        child = Child(
            arguments,
            cwd=self.root,
            env=inherited | {"PYTHONPATH": str(self.root), "PYTHONUNBUFFERED": "1"},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        output = ""
        with child:
            try:
                for line in child.stdout:
                    output += line
                    restart_test_timeout()
                status = child.wait()
            except TimeoutError as error:
                error.add_note(output)
                raise
            finally:
                child.kill()
        assert status == 0, f"{' '.join(command)}: status {status}\n{output}"
        return output

    def run_tests(self, *names: str) -> None:
        """Run tests of the copy, which have to pass. Trial prints a line for each, so the timeout is for one test."""
        self.run("python", "-m", "twisted.trial", *names)
