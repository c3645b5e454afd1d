"""The content of the packages, and that ``twistd`` finds the plugin after each kind of installation."""

import functools
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
import zipfile
from pathlib import Path

from twisted.trial.unittest import TestCase
from uv import find_uv_bin

from tests.support.tree_files import tree_files
from vizd import __version__

ROOT = Path(__file__).parents[1]
UV = find_uv_bin()
PATIENCE_S = 300
"""Timeout of one step. The first installation downloads a dozen packages."""
LINE = ["vizd", "Live", "view", "into", "a", "running", "NoriKV", "cluster."]
"""The plugin in the output of ``twistd --help``."""
IMPORT_ALL = """
import importlib, pkgutil, sys, twisted.internet.reactor, twisted.plugins, vizd
names = [each.name for each in pkgutil.walk_packages(vizd.__path__, "vizd.") if not each.name.endswith("__main__")]
for name in names:
    if name not in sys.argv: importlib.import_module(name)
print(vizd.__version__, "vizd.wire.vizd_pb2" in names, twisted.__file__, twisted.plugins.__file__)
"""
SQL_MODULES = ["vizd.cli.workbench.database", "vizd.cli.workbench.figures"]
"""Only these need the extra ``sql``."""
SCRATCH = tempfile.TemporaryDirectory(prefix="vizd-packaging-")
"""Removed when the process ends."""


def run(*command: str | Path) -> str:
    """Run a command outside of the tree, so that it finds only installed packages, and return its output."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "VIRTUAL_ENV"))}
    done = subprocess.run(
        [str(each) for each in command],
        cwd=SCRATCH.name,
        env={**inherited, "PIP_DISABLE_PIP_VERSION_CHECK": "1", "COLUMNS": "200"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=PATIENCE_S,
    )
    assert done.returncode == 0, f"{' '.join(map(str, command))}:\n{done.stdout}"
    return done.stdout


@functools.cache
def copy() -> Path:
    """Return a copy of the tree, so that a build creates no files in the tree itself."""
    tree = Path(SCRATCH.name, "tree")
    for name in tree_files():
        target = tree / name
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, target)
    return tree


@functools.cache
def built() -> tuple[Path, Path]:
    """Return the wheel and the sdist. The wheel is built from the sdist."""
    out = Path(SCRATCH.name, "dist")
    run(UV, "build", "--quiet", "--python", sys.executable, "--out-dir", out, copy())
    [wheel], [sdist] = out.glob("*.whl"), out.glob("*.tar.gz")
    return wheel, sdist


def built_after_an_update() -> Path:
    """Return a wheel from a tree whose last build had a module that is gone now."""
    obsolete = copy() / "build/lib/vizd/obsolete.py"
    obsolete.parent.mkdir(parents=True)
    obsolete.touch()
    out = Path(SCRATCH.name, "updated")
    run(UV, "build", "--quiet", "--wheel", "--python", sys.executable, "--out-dir", out, copy())
    [wheel] = out.glob("*.whl")
    return wheel


class PackageTests(TestCase):
    """One test, because tests can run in several processes, and each would build the packages again."""

    timeout = 4 * PATIENCE_S

    def setUp(self) -> None:
        self.directory = Path(SCRATCH.name, "environment")
        self.python = self.directory / "bin" / "python"

    def test_packages_are_complete_and_each_installation_gives_twistd_the_plugin(self) -> None:
        wheel, sdist = built()
        self.check_wheel(wheel)
        self.check_sdist(sdist)
        self.check_wheel(built_after_an_update())
        run(UV, "venv", "--quiet", "--python", sys.executable, self.directory)
        for what, unusable_modules in (
            ([wheel], SQL_MODULES),
            ([f"{sdist}[sql]"], []),
            (["--no-deps", "--editable", copy()], []),
        ):
            run(UV, "pip", "install", "--quiet", "--reinstall-package", "norikv-vizd", "--python", self.python, *what)
            self.check_installation(unusable_modules)
        run(UV, "pip", "uninstall", "--quiet", "--python", self.python, "norikv-vizd")
        self.assertFalse(self.twistd_lists_it(), "the plugin has been removed")

    def check_wheel(self, path: Path) -> None:
        """It contains all of vizd and the plugin, and nothing else of the tree."""
        with zipfile.ZipFile(path) as wheel:
            names = set(wheel.namelist())
        self.assertEqual({name for name in names if name.startswith("twisted/")}, {"twisted/plugins/vizd_plugin.py"})
        package = {name for name in tree_files() if name.startswith("vizd/")}
        self.assertEqual({name for name in names if name.startswith("vizd/")}, package)
        self.assertLessEqual({"vizd/py.typed", "vizd/wire/vizd_pb2.py", "vizd/wire/vizd_pb2.pyi"}, names)
        top = {name.split("/")[0] for name in names}
        self.assertEqual(top, {"vizd", "twisted", f"norikv_vizd-{__version__}.dist-info"})

    def check_sdist(self, path: Path) -> None:
        """It contains what the README's installation needs, and the protocol, but no tests or build products."""
        with tarfile.open(path) as sdist:
            names = {name.partition("/")[2] for name in sdist.getnames()}
        self.assertLessEqual({"LICENSE", "README.md", "pyproject.toml", "setup.cfg", "vizd/py.typed"}, names)
        protos = {name for name in tree_files() if name.startswith("protos/")}
        self.assertLessEqual({"constraints.txt", "NEWS.md", *protos}, names)
        self.assertEqual([name for name in names if name.startswith("tests/")], [])
        self.assertEqual([name for name in names if "__pycache__" in name or name.endswith("dropin.cache")], [])

    def check_installation(self, unusable_modules: list[str]) -> None:
        """``twistd`` lists the plugin, all other modules can be imported, and ``twisted`` is the installed package."""
        self.assertTrue(self.twistd_lists_it())
        self.assertIn("--buffer-minutes", run(self.directory / "bin" / "vizd", "--help"))
        version, has_messages, *paths = run(self.python, "-c", IMPORT_ALL, *unusable_modules).split()
        self.assertEqual((version, has_messages), (__version__, "True"))
        for path in paths:
            self.assertTrue(Path(path).resolve().is_relative_to(self.directory.resolve()), path)

    def twistd_lists_it(self) -> bool:
        return LINE in [line.split() for line in run(self.directory / "bin" / "twistd", "--help").splitlines()]
