"""Checks the outcome of a story against the promises of the alarm."""

from collections.abc import Iterable
from enum import StrEnum
from typing import NamedTuple

from tests.support.stories.accounts import find_unreported_failures, find_wrong_items
from tests.support.stories.acknowledgements import find_lost_reminders, find_needless_reminders
from tests.support.stories.durations import find_wrong_durations
from tests.support.stories.duties import find_duties
from tests.support.stories.good_news import find_hidden_faults
from tests.support.stories.lost_pages import find_lost_pages
from tests.support.stories.needless_pages import Blame, explain_rings
from tests.support.stories.open_alerts import close_due_s, find_open_alerts
from tests.support.stories.outcome import Outcome
from tests.support.stories.statements import find_false_statements
from tests.support.stories.story import Story


class Promise(StrEnum):
    NO_LOST_PAGE = "lost page"
    NO_NEEDLESS_PAGE = "needless page"
    SILENT_WORK = "broken silence"
    EACH_ALERT_CLOSES = "open alert"
    NO_FALSE_STATEMENT = "false statement"


class Breach(NamedTuple):
    promise: Promise
    why: str


def judge(story: Story, outcome: Outcome) -> list[Breach]:
    duties = find_duties(story, outcome)
    explained = list(explain_rings(story, outcome, duties))
    closed_s = close_due_s(story)
    open_alerts = find_open_alerts(outcome, closed_s)

    def rings_with(blame: Blame) -> list[str]:
        return [f"the pager rings at {ring.at_s:g} s" for ring, why in explained if why is blame]

    findings: list[tuple[Promise, Iterable[str]]] = [
        (Promise.NO_LOST_PAGE, find_lost_pages(duties, outcome)),
        (Promise.NO_LOST_PAGE, find_lost_reminders(story, outcome)),
        (Promise.NO_LOST_PAGE, find_unreported_failures(story, outcome)),
        (Promise.NO_NEEDLESS_PAGE, rings_with(Blame.NEEDLESS)),
        (Promise.NO_NEEDLESS_PAGE, find_needless_reminders(story, outcome)),
        (Promise.SILENT_WORK, rings_with(Blame.SILENCED)),
        (
            Promise.EACH_ALERT_CLOSES,
            (f"the alert of {each.at_s:g} s is open at {closed_s:g} s" for each in open_alerts),
        ),
        (Promise.NO_FALSE_STATEMENT, find_false_statements(story, outcome)),
        (Promise.NO_FALSE_STATEMENT, find_wrong_items(story, outcome)),
        (Promise.NO_FALSE_STATEMENT, find_wrong_durations(story, outcome)),
        (Promise.NO_FALSE_STATEMENT, find_hidden_faults(story, outcome, duties)),
    ]
    return [Breach(promise, why) for promise, whys in findings for why in dict.fromkeys(whys)]
