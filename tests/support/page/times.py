"""How the page writes times and marks the past. The browser of the tests is in UTC."""

from datetime import UTC, datetime

from tests.support.page.content import PageContent

__all__ = ["clock", "date_and_time", "is_inverted", "middle"]

_BACKGROUND = "return getComputedStyle(document.querySelector(arguments[0])).backgroundColor"
_TRANSPARENT = "rgba(0, 0, 0, 0)"


def clock(ms: int) -> str:
    return f"{datetime.fromtimestamp(ms // 1_000, UTC):%H:%M:%S}"


def date_and_time(ms: int) -> str:
    return f"{datetime.fromtimestamp(ms // 1_000, UTC):%Y-%m-%d %H:%M:%S}"


def middle(from_ms: int, to_ms: int) -> int:
    """Return the middle of two times. Like the page, it rounds up."""
    return (from_ms + to_ms + 1) // 2


def is_inverted(page: PageContent, selector: str) -> bool:
    """Return whether an element has another background than the page."""
    usual_background = page.run(_BACKGROUND, "body")
    return page.run(_BACKGROUND, selector) not in (_TRANSPARENT, usual_background)
