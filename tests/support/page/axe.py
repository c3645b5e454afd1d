"""Checks the accessibility of a page with axe-core."""

from pathlib import Path

from tests.support.page.chromium import Page
from tests.support.programs import installed_file

__all__ = ["violations"]

_AXE = Path(__file__).parents[2] / "page/node_modules/axe-core/axe.min.js"
_CHECK = """
const done = arguments[0]
axe.run(document, {resultTypes: ['violations']}).then(({violations}) => done(violations.flatMap(({id, help, nodes}) =>
    nodes.slice(0, 3).map(each => `${id}: ${help}: ${each.html.slice(0, 200)} ${each.any[0]?.message ?? ''}`))))
"""


def violations(page: Page) -> list[str]:
    """Return a line for each violation in the page, as it is now."""
    axe = installed_file(_AXE, "axe-core", "npm ci --prefix tests/page")
    if not page.run("return 'axe' in window"):
        page.command("Runtime.evaluate", expression=axe.read_text())
    return page.driver.execute_async_script(_CHECK)
