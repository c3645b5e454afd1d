"""The files, classes and libraries in ``docs/internals/`` and ``CONTRIBUTING.md`` exist."""

import configparser
import re
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS

ROOT = DOCS.parent
ARCHITECTURE = DOCS / "internals/architecture.md"
PAGES = (*(DOCS / "internals").glob("*.md"), ROOT / "CONTRIBUTING.md")
FILE = re.compile(r"\.?[\w*][\w.*-]*(/[\w.*-]+)*(/|\.(py|js|rs|proto|cfg|toml|json|yml|md))")
CLASS = re.compile(r"[A-Z][a-z]\w*(\.\w+)?")
DEFINITION = re.compile(r"^\s*(?:class|def|async def) (\w+)", re.MULTILINE)


def quoted(page: Path) -> list[str]:
    """Return the texts in backquotes, outside of code blocks."""
    return re.findall(r"`([^`]+)`", re.sub(r"^ *```.*?^ *```", "", page.read_text(), flags=re.DOTALL | re.MULTILINE))


class Names(SynchronousTestCase):
    def test_files_exist(self) -> None:
        for page in PAGES:
            for text in filter(FILE.fullmatch, quoted(page)):
                self.assertTrue(any(ROOT.glob(text)), f"{page.name}: {text}")

    def test_classes_exist(self) -> None:
        sources = [path for folder in ("vizd", "tests", "bench") for path in (ROOT / folder).rglob("*.py")]
        defined = {name for path in sources for name in DEFINITION.findall(path.read_text())}
        for page in PAGES:
            for text in quoted(page):
                if CLASS.fullmatch(text):
                    self.assertEqual(set(text.split(".")) - defined, set(), page.name)

    def test_every_library_has_a_reason(self) -> None:
        setup = configparser.ConfigParser()
        setup.read(ROOT / "setup.cfg")
        requirements = [setup["options"]["install_requires"], *setup["options.extras_require"].values()]
        libraries = {name for each in requirements for name in re.findall(r"^[\w.-]+", each, re.MULTILINE)}
        self.assertIn("twisted", libraries)
        self.assertEqual(libraries - set(quoted(ARCHITECTURE)), set())
