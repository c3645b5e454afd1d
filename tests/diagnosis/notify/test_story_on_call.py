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

    def test_the_return_of_a_fault_that_its_page_has_not_named_ends_the_acknowledgement(self) -> None:
        # Node 1 seems to be back before the page about node 2 goes out.
        faults = Fault(Kind.CRASH, 45, {2: 115}), Fault(Kind.HANGING_START, 46.5, {1: 115})
        story = Story(910032, 3, faults, on_call=OnCall(after_s=4, for_s=1_000), swim_gives_up=True)
        outcome = play(story)
        [hanging] = (ring for ring in outcome.rings if "its start hangs" in ring.told.title)
        [before] = (each for each in outcome.acknowledgements if each.at_s < hanging.at_s <= each.ended_s + 1)
        self.assertAlmostEqual(before.ended_s, hanging.at_s, delta=1)
