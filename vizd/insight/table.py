"""What is generated from the declarations of the rules.

``python -m vizd.insight.table`` prints the tables of rules and thresholds in ``docs/reference/insight.md``. ``python
docs/generate.py`` writes these tables, and ``symbols.js`` of the built-in page.
"""

import json

from vizd.insight.rules import RULES

__all__ = ["markdown", "page_module"]

_PAGE_MODULE_HEAD = """\
/**
 * The symbol of each rule, for the incidents that it causes. `python docs/generate.py` writes this file, from the rules
 * in `vizd/insight/`. The symbols are in `index.html`.
 */
"""


def markdown() -> str:
    """Return both tables in Markdown."""
    lines = ["| rule | severity | opens | closes | limits |", "|---|---|---|---|---|"]
    lines += [
        f"| `{rule.name}` | {rule.severity} | {rule.opens_when} | {rule.closes_when} | {rule.limitations} |"
        for rule in RULES
    ]
    lines += ["", "| rule | threshold | default | range | meaning |", "|---|---|---|---|---|"]
    lines += [
        f"| `{rule.name}` | `{each.name}` | {each.default} | {each.minimum} to {each.maximum} | {each.meaning} |"
        for rule in RULES
        for each in rule.thresholds
    ]
    return "\n".join(lines) + "\n"


def page_module() -> str:
    """Return the content of ``vizd/page/text/symbols.js``."""
    lines = [f"  {json.dumps(rule.name)}: {json.dumps(rule.symbol)}," for rule in RULES]
    return "\n".join([f"{_PAGE_MODULE_HEAD}export const SYMBOLS = {{", *lines, "};"]) + "\n"


if __name__ == "__main__":
    print(markdown(), end="")  # noqa: T201
