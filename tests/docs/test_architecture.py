"""The files, classes and libraries in ``docs/internals/architecture.md`` and ``CONTRIBUTING.md`` exist."""

import configparser
import re
from collections.abc import Iterator
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS

ROOT = DOCS.parent
ARCHITECTURE, CONTRIBUTING = PAGES = (DOCS / "internals/architecture.md", ROOT / "CONTRIBUTING.md")
FILE = re.compile(r"\.?[\w*][\w.*-]*(/[\w.*-]+)*(/|\.(py|js|rs|proto|cfg|toml|json|yml|md))")
CLASS = re.compile(r"[A-Z][a-z]\w*(\.\w+)?")
DEFINITION = re.compile(r"^\s*(?:class|def|async def) (\w+)", re.MULTILINE)


def quoted(page: Path) -> Iterator[tuple[str, str]]:
    """Yield the texts in backquotes, each with the package in the heading of its section, or an empty string."""
    package = ""
    for line in re.sub(r"^```.*?^```", "", page.read_text(), flags=re.DOTALL | re.MULTILINE).splitlines():
        texts = re.findall(r"`([^`]+)`", line)
        if line.startswith("#"):
            package = texts[0] if texts else ""
        for text in texts:
            yield text, package


class Names(SynchronousTestCase):
    def test_files_exist(self) -> None:
        for page in PAGES:
            for text, package in quoted(page):
                if FILE.fullmatch(text):
                    places = (ROOT, ROOT / "vizd", ROOT / "vizd" / package)
                    self.assertTrue(any(any(place.glob(text)) for place in places), f"{page.name}: {text}")

    def test_classes_exist(self) -> None:
        sources = [path for folder in ("vizd", "tests", "bench") for path in (ROOT / folder).rglob("*.py")]
        defined = {name for path in sources for name in DEFINITION.findall(path.read_text())}
        for page in PAGES:
            for text, _ in quoted(page):
                if CLASS.fullmatch(text):
                    self.assertEqual(set(text.split(".")) - defined, set(), page.name)

    def test_every_library_has_a_reason(self) -> None:
        setup = configparser.ConfigParser()
        setup.read(ROOT / "setup.cfg")
        requirements = [setup["options"]["install_requires"], *setup["options.extras_require"].values()]
        libraries = {name for each in requirements for name in re.findall(r"^[\w.-]+", each, re.MULTILINE)}
        self.assertIn("twisted", libraries)
        self.assertEqual(libraries - {text for text, _ in quoted(ARCHITECTURE)}, set())
