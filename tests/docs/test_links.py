"""Links between the Markdown files, and references to the manual in all other files, have a target."""

import functools
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from tests.support.programs import program

ROOT = DOCS.parent
LINK = re.compile(r"""(?:\]\(|\bsrc(?:set)?=")(?!\w+:)([^)"\s]+)""")
PATH = re.compile(r"(?<![\w/.-])(docs/[\w/.-]*\w(?:#[\w-]+)?)")
SECTION = re.compile(r'(docs/[\w/-]+\.md)`*,\s+"([^"]+)"')
"""How a docstring refers to a section: the path of the page, a comma, and the heading in quotes."""


@functools.cache
def texts() -> dict[Path, str]:
    """Return the text of each file of the repository, without the recorded releases."""
    listing = [program("git"), "-c", "safe.directory=*", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.run(listing, cwd=ROOT, capture_output=True, check=True, text=True, timeout=60).stdout
    paths = (ROOT / name for name in names.split("\0") if not re.match(r"tests/(\w+/)?released/[^/]+/", name))
    return {path: path.read_text(encoding="utf-8", errors="replace") for path in paths if path.is_file()}


def prose(page: Path) -> str:
    """Return a Markdown file without its code blocks."""
    return re.sub(r"^ *```.*?^ *```", "", texts()[page], flags=re.DOTALL | re.MULTILINE)


def anchor(heading: str) -> str:
    """Return the anchor that Markdown renderers give to a heading."""
    return re.sub(r"[^\w\- ]", "", re.sub(r"\s+", " ", heading).lower()).replace(" ", "-")


def exists(base: Path, target: str) -> bool:
    """Return whether a target such as ``page.md#anchor`` exists. ``base`` is the file that it is relative to."""
    name, _, section = target.partition("#")
    file = (base.parent / name).resolve() if name else base
    if not section or not file.is_file():
        return file.exists()
    return section in map(anchor, re.findall(r"^#+ (.+)$", prose(file), re.MULTILINE))


def references(text: str) -> Iterator[str]:
    yield from PATH.findall(text)
    yield from (f"{page}#{anchor(heading)}" for page, heading in SECTION.findall(text))


class Links(SynchronousTestCase):
    def test_each_relative_link_has_its_file_and_anchor(self) -> None:
        links = [(page, target) for page in texts() if page.suffix == ".md" for target in LINK.findall(prose(page))]
        self.assertGreater(len(links), 100)
        broken = [f"{page.relative_to(ROOT)}: {target}" for page, target in links if not exists(page, target)]
        self.assertEqual(broken, [])

    def test_each_page_and_section_that_a_file_names_exists(self) -> None:
        named = [(file, target) for file, text in texts().items() for target in references(text)]
        self.assertGreater(len(named), 50)
        readme = ROOT / "README.md"
        broken = [f"{file.relative_to(ROOT)}: {target}" for file, target in named if not exists(readme, target)]
        self.assertEqual(broken, [])
