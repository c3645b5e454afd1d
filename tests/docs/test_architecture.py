"""The files, classes and libraries that ``docs/internals/`` and ``CONTRIBUTING.md`` name exist."""

import configparser
import re
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS, ROOT, without_code_blocks

ARCHITECTURE = DOCS / "internals/architecture.md"
PAGES = (*(DOCS / "internals").glob("*.md"), ROOT / "CONTRIBUTING.md")

FILE = re.compile(r"\.?[\w*][\w.*-]*(/[\w.*-]+)*(/|\.(py|js|rs|proto|cfg|toml|json|yml|md))")
"""A folder with its final slash, or a file with a known extension. Both may contain ``*``."""
CLASS = re.compile(r"[A-Z][a-z]\w*(\.\w+)?")
"""A class such as ``Session``, or a method such as ``Session.pull``."""
DEFINITION = re.compile(r"^\s*(?:class|def|async def) (\w+)", re.MULTILINE)
REQUIREMENT_NAME = re.compile(r"^[\w.-]+", re.MULTILINE)


def code_spans(page: Path) -> list[str]:
    """Return the texts in backquotes, outside of code blocks."""
    prose = without_code_blocks(page.read_text())
    return re.findall(r"`([^`]+)`", prose)


def defined_names() -> set[str]:
    """Return the names of all classes, functions and methods in the repository."""
    names = set()
    for folder in ("vizd", "tests", "bench"):
        for path in (ROOT / folder).rglob("*.py"):
            names.update(DEFINITION.findall(path.read_text()))
    return names


def required_libraries() -> set[str]:
    """Return the libraries in ``setup.cfg``, including those of the extras."""
    setup = configparser.ConfigParser()
    setup.read(ROOT / "setup.cfg")
    requirements = [setup["options"]["install_requires"], *setup["options.extras_require"].values()]
    return set(REQUIREMENT_NAME.findall("\n".join(requirements)))


class Names(SynchronousTestCase):
    def test_files_exist(self) -> None:
        for page in PAGES:
            for pattern in filter(FILE.fullmatch, code_spans(page)):
                self.assertTrue(any(ROOT.glob(pattern)), f"{page.name}: {pattern}")

    def test_classes_exist(self) -> None:
        defined = defined_names()
        for page in PAGES:
            for name in filter(CLASS.fullmatch, code_spans(page)):
                self.assertEqual(set(name.split(".")) - defined, set(), page.name)

    def test_every_library_has_a_reason(self) -> None:
        libraries = required_libraries()
        self.assertIn("twisted", libraries)
        self.assertEqual(libraries - set(code_spans(ARCHITECTURE)), set())
