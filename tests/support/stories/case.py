"""A test case that plays stories, and lets the judge check each."""

from twisted.trial.unittest import SynchronousTestCase

from tests.support.stories.judge import judge
from tests.support.stories.outcome import Outcome
from tests.support.stories.play import play
from tests.support.stories.story import Fault, Story
from tests.support.stories.timeline import timeline


class FaultCase(SynchronousTestCase):
    def play(self, *faults: Fault, nodes: int = 3, seed: int = 1, **fields: object) -> Outcome:
        """Play a story, and check at the end of the test that it has kept all promises."""
        story = Story(seed, nodes, faults, **fields)
        outcome = play(story)
        self.addCleanup(lambda: self.assertEqual(judge(story, outcome), [], timeline(story, outcome)))
        return outcome

    def titles(self, outcome: Outcome) -> list[str]:
        return [ring.told.title.removeprefix("CRITICAL: ") for ring in outcome.rings]
