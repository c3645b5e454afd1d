"""A story with an operator on call, whose acknowledgement a second crash ends."""

from dataclasses import replace

from twisted.trial.unittest import SynchronousTestCase

from tests.support.stories.judge import Promise, judge
from tests.support.stories.play import play
from tests.support.stories.story import Fault, Kind, OnCall, Silence, Span, Story

FAULTS = (Fault(Kind.CRASH, 45, {1: 160}), Fault(Kind.CRASH, 120, {2: 160}))
SILENCES = (Silence(Span(40, 56), frozenset({1}), is_cut_short=True), Silence(Span(54, 60), frozenset({1}), True))
STORY = Story(seed=1, nodes=3, faults=FAULTS, silences=SILENCES, on_call=OnCall(after_s=5, for_s=1_000))


class OnCallTests(SynchronousTestCase):
    def test_it_keeps_all_promises_and_the_judge_would_notice_if_not(self) -> None:
        outcome = play(STORY)
        self.assertEqual(judge(STORY, outcome), [])
        labels = [told.title.partition(":")[0] for told in outcome.chat]
        self.assertEqual(labels[:4], ["CRITICAL", "ACKNOWLEDGED", "CRITICAL", "ACKNOWLEDGED"])
        self.assertGreaterEqual(outcome.rings[0].at_s, 60)

        first, *_ = outcome.acknowledgements
        for ended_s, promise in ((150, Promise.NO_LOST_PAGE), (100, Promise.NO_NEEDLESS_PAGE)):
            wrong = replace(outcome, acknowledgements=[replace(first, ended_s=ended_s)])
            self.assertEqual([breach.promise for breach in judge(STORY, wrong)], [promise])
