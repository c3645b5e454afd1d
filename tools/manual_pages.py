"""The pages of the manual that the built-in page links to, as HTML. The daemon may have no way to the internet."""

from html import escape
from itertools import pairwise
from pathlib import Path

from markdown_it import MarkdownIt

PAGES = ("connecting-a-node", "runbook")
"""In ``docs/howto/``."""

_DOCUMENT = """<!doctype html>
<!-- Generated from {source} by tools/generate.py. -->
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="dark light">
<title>{title}</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="manual.css">
</head>
<body>
<main>
{body}</main>
<footer>This is <code>{source}</code> of norikv-vizd. The other pages of the manual are in the same repository.</footer>
</body>
</html>
"""


def html(root: Path, name: str) -> str:
    """Return one of ``PAGES``. Links to files that the daemon does not serve become plain text."""
    source, markdown = f"docs/howto/{name}.md", MarkdownIt("commonmark", {"html": False}).enable("table")
    tokens = markdown.parse((root / source).read_text(encoding="utf-8"))
    for token, following in pairwise(tokens):
        if token.type == "heading_open":
            words = "".join(each for each in following.content.lower() if each.isalnum() or each in " -_")
            token.attrSet("id", words.replace(" ", "-"))
        is_served = True
        for child in following.children or ():
            if child.type == "link_open":
                path, mark, anchor = str(child.attrs["href"]).partition("#")
                is_served = not path or path.removesuffix(".md") in PAGES
                child.attrs = {"href": path.replace(".md", ".html") + mark + anchor}
            child.hidden = child.type in ("link_open", "link_close") and not is_served
    body = markdown.renderer.render(tokens, markdown.options, {})
    return _DOCUMENT.format(source=source, title=escape(tokens[1].content), body=body)
