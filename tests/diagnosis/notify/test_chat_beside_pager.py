"""Random stories with and without a chat that gets warnings. ``SEARCH=50`` plays 50 of them."""

from dataclasses import replace

from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import SEARCH
from tests.support.stories.draw import draw_story
from tests.support.stories.play import play
from tests.support.stories.receivers import CHAT, PAGER

SEEDS = range(13, 13 + max(3, round(SEARCH)))


class ChatBesidePagerTests(SynchronousTestCase):
    def test_the_pager_rings_as_without_the_chat(self) -> None:
        ring_count = warning_count = 0
        for seed in SEEDS:
            story = draw_story(seed)
            alone = play(story, [PAGER])
            with_chat = play(story, [replace(CHAT, severity="warning"), PAGER])
            self.assertEqual(with_chat.rings, alone.rings, f"seed {seed}")
            ring_count += len(alone.rings)
            warning_count += sum(told.title.startswith("WARNING") for told in with_chat.chat)
        self.assertTrue(ring_count and warning_count, "the stories must have outages and warnings")
