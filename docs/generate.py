"""Write the files and tables that are generated from declarations in the code.

    python docs/generate.py

In the pages of this folder, a table after a comment ``<!-- python -m MODULE -->`` is what this command prints. If it
prints several tables, each has its own comment. ``vizd/page/text/symbols.js`` contains the symbols that the built-in
page uses for the rules of ``vizd/insight/``.
"""

import re
import sys
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from pathlib import Path

DOCS = Path(__file__).resolve().parent
ROOT = DOCS.parent
_TABLE = re.compile(r"(?P<comment><!-- python -m (?P<module>[\w.]+) -->\n)(?:\|.*\n)*")


def generated_files() -> dict[Path, str]:
    """Return the up-to-date content of each file that is generated or has a generated table."""
    files = {page: _with_tables(page.read_text(encoding="utf-8")) for page in sorted(DOCS.rglob("*.md"))}
    files = {page: text for page, text in files.items() if _TABLE.search(text)}
    return files | {ROOT / "vizd/page/text/symbols.js": import_module("vizd.insight.table").page_module()}


def _with_tables(page: str) -> str:
    """Return the page with all its generated tables replaced."""

    @cache
    def tables(module: str) -> Iterator[str]:
        return iter(import_module(module).markdown().rstrip("\n").split("\n\n"))

    return _TABLE.sub(lambda found: f"{found['comment']}{next(tables(found['module']))}\n", page)


if __name__ == "__main__":
    sys.path.insert(0, str(ROOT))  # The declarations of this copy of the code, not of an installed one.
    for file, content in generated_files().items():
        if not file.exists() or file.read_text(encoding="utf-8") != content:
            file.write_text(content, encoding="utf-8")
            print(f"wrote {file.relative_to(ROOT)}")  # noqa: T201
