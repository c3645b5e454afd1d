"""Finds the alerts that stay open after the last repair."""

from collections.abc import Iterator
from itertools import pairwise, product

from tests.support.stories.outcome import Outcome, Ring
from tests.support.stories.reading import ABOUT_LOSS
from tests.support.stories.story import OF_TWIN, Story

_CLOSE_S = 180
"""An alert closes within this time of the last repair."""
_LOOP_RESTARTS = 3
_MAX_LOOP_WAIT_S = 600


def close_due_s(story: Story) -> float:
    """Return by when the alerts have to be closed."""
    return story.last_change_s + _CLOSE_S + _loop_wait_s(story)


def find_open_alerts(outcome: Outcome, at_s: float) -> Iterator[Ring]:
    """Yield the alerts that are open at an instant, except those that only a person may resolve."""
    # The end of an incident says whether its loss still stands. Only then may an alert about a loss stay open.
    has_loss = any(told.title.startswith("ENDED") and ABOUT_LOSS.search(told.text) for told in outcome.chat)
    # That end can also be listed in the message about another incident.
    has_loss |= any("alert about lost writes stays open" in told.text for told in outcome.chat)
    for ring in outcome.rings:
        if ring.is_open(at_s) and not (has_loss and ABOUT_LOSS.search(ring.told.text)):
            yield ring


def _loop_wait_s(story: Story) -> float:
    """Return for how long a further crash of a node that has restarted again and again is to be expected."""
    intervals_s = []
    # A twin that the daemon has fenced never gets the number.
    for node, with_twins in product(range(1, story.nodes + 1), (True, False)):
        starts_s = sorted(_starts_s(story, node, with_twins=with_twins))
        if len(starts_s) >= _LOOP_RESTARTS:
            intervals_s += [later - earlier for earlier, later in pairwise(starts_s)]
    return min(2 * max(intervals_s, default=0), _MAX_LOOP_WAIT_S)


def _starts_s(story: Story, node: int, *, with_twins: bool) -> Iterator[float]:
    """Yield when a new process connects with the number of a node."""
    for fault in story.faults:
        absences = fault.spans_without_process(node)
        yield from (span.to_s for span in absences)
        yield from (span.from_s for span in fault.spans_in_start(node))
        if with_twins and fault.kind in OF_TWIN and absences:
            yield absences[-1].from_s
