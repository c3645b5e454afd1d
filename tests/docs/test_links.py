"""Links between the Markdown files, and references to the manual in all other files, have a target."""

import functools
import re
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import ROOT, without_code_blocks
from tests.support.tree_files import tree_files

RELATIVE_LINK = re.compile(r"""(?:\]\(|\bsrc(?:set)?=")(?!\w+:)([^)"\s]+)""")
"""The target of a Markdown link or the source of an HTML picture, unless it has a scheme such as ``https:``."""
PAGE_PATH = re.compile(r"(?<![\w/.-])(docs/[\w/.-]*\w(?:#[\w-]+)?)")
"""A path in the manual, from the root of the repository. It may have an anchor."""
SECTION = re.compile(r'(docs/[\w/-]+\.md)`*,\s+"([^"]+)"')
"""How a docstring refers to a section: the path of the page, a comma, and the heading in quotes."""
RECORDED_RELEASE = re.compile(r"tests/(\w+/)?released/[^/]+/")
"""These files never change, so they name the pages of their own version."""


@functools.cache
def repository_texts() -> dict[Path, str]:
    """Return the text of each file of the repository, without the recorded releases."""
    texts = {}
    for name in tree_files():
        path = ROOT / name
        if not RECORDED_RELEASE.match(name):
            texts[path] = path.read_text(encoding="utf-8", errors="replace")
    return texts


def prose(page: Path) -> str:
    """Return a Markdown file without its code blocks."""
    return without_code_blocks(repository_texts()[page])


def anchor_of(heading: str) -> str:
    """Return the anchor that Markdown renderers give to a heading."""
    one_line = re.sub(r"\s+", " ", heading)
    words = re.sub(r"[^\w\- ]", "", one_line.lower())
    return words.replace(" ", "-")


def exists(target: str, *, relative_to: Path) -> bool:
    """Return whether a target such as ``page.md#anchor`` exists, as seen from the file ``relative_to``."""
    name, _, anchor = target.partition("#")
    file = relative_to
    if name:
        file = (relative_to.parent / name).resolve()
    if not anchor or not file.is_file():
        return file.exists()
    headings = re.findall(r"^#+ (.+)$", prose(file), re.MULTILINE)
    return anchor in map(anchor_of, headings)


def references(text: str) -> list[str]:
    """Return the pages and sections of the manual that a text names, as targets from the root of the repository."""
    sections = [f"{page}#{anchor_of(heading)}" for page, heading in SECTION.findall(text)]
    return PAGE_PATH.findall(text) + sections


class Links(SynchronousTestCase):
    def test_each_relative_link_has_its_file_and_anchor(self) -> None:
        pages = [file for file in repository_texts() if file.suffix == ".md"]
        links = [(page, target) for page in pages for target in RELATIVE_LINK.findall(prose(page))]
        self.assertGreater(len(links), 100)
        broken = [f"{page}: {target}" for page, target in links if not exists(target, relative_to=page)]
        self.assertEqual(broken, [])

    def test_each_page_and_section_that_a_file_names_exists(self) -> None:
        named = [(file, target) for file, text in repository_texts().items() for target in references(text)]
        self.assertGreater(len(named), 50)
        readme = ROOT / "README.md"
        broken = [f"{file}: {target}" for file, target in named if not exists(target, relative_to=readme)]
        self.assertEqual(broken, [])
