"""Keeps the files of an earlier build out of the package. All settings are in ``setup.cfg``."""

import shutil
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py


class CleanBuild(build_py):
    """Setuptools packs all that is in ``build/``, including the modules that an update of the clone has removed."""

    def run(self) -> None:
        copy = Path(self.build_lib, "vizd")
        if copy.resolve() != Path("vizd").resolve():
            shutil.rmtree(copy, ignore_errors=True)
        super().run()


setup(cmdclass={"build_py": CleanBuild})
