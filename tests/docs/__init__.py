"""Tests of the documentation against the code and a real daemon."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"


def without_code_blocks(markdown: str) -> str:
    """Return Markdown without its fenced code blocks, also indented ones."""
    return re.sub(r"^ *```.*?^ *```", "", markdown, flags=re.DOTALL | re.MULTILINE)
