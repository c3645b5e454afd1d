"""Words a page so that it names each fault that its receiver does not know, and has advice for these.

The title of an incident may describe its first failure. A page about a second one would then look like a repetition. So
if the receiver knows the incident, the new fault becomes the title, and the incident's title moves into the body.
"""

from collections.abc import Sequence

import msgspec

from vizd.diagnosis.incidents.incident import Incident
from vizd.diagnosis.notify.notice import Notice, advice_lines

__all__ = ["focused"]


def focused(notice: Notice, parts: Sequence[Incident], *, is_known: bool) -> Notice:
    """Return a copy of a notice with the text for one page.

    :param parts: the descriptions of the new faults, the worst first.
    :param is_known: the receiver knows the incident, so the title and the advice are about what is new.
    """
    title = notice.title
    lines = notice.lines
    advice = [notice.advice]
    if is_known and parts:
        advice = [advice_lines(part) for part in parts]
        if not title.startswith(parts[0].title.removesuffix(".")):
            lines = [f"In this incident: {title}", *lines]
            title = parts[0].title

    unnamed = [part for part in parts if part.title.removesuffix(".").lower() not in title.lower()]
    advice += map(advice_lines, unnamed)
    distinct_advice = dict.fromkeys(map(tuple, advice))
    return msgspec.structs.replace(
        notice,
        title=title,
        lines=lines,
        further_faults=tuple(part.title for part in unnamed),
        advice=[line for each in distinct_advice for line in each],
    )
