"""Refuses an old Python, and keeps an earlier build out of the package. All settings are in ``setup.cfg``."""

import platform
import shutil
import sys
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py

# pip checks ``python_requires`` too late: it would first report that some library has no suitable version.
if sys.version_info < (3, 15):  # noqa: UP036
    sys.exit(f"norikv-vizd needs Python 3.15 or newer, but this is Python {platform.python_version()}.")


class CleanBuild(build_py):
    """Setuptools packs all that is in ``build/``, including the modules that an update of the clone has removed."""

    def run(self) -> None:
        copy = Path(self.build_lib, "vizd")
        if copy.resolve() != Path("vizd").resolve():
            shutil.rmtree(copy, ignore_errors=True)
        super().run()


setup(cmdclass={"build_py": CleanBuild})
