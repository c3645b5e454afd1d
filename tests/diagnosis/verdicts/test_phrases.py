"""Tests of ``vizd.diagnosis.verdicts.phrases``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.diagnosis.verdicts.phrases import duration_text, joined, shards_text


class PhraseTests(SynchronousTestCase):
    def test_lists_of_words_and_shards(self) -> None:
        self.assertEqual([joined([]), joined(["a"]), joined(["a", "b", "c"])], ["", "a", "a, b and c"])
        self.assertEqual([shards_text([7]), shards_text([20, 21])], ["shard 7", "shards 20 and 21"])
        self.assertEqual(shards_text(range(1_000)), "1,000 shards")

    def test_durations(self) -> None:
        texts = {4_999: "4 s", 60_000: "1 min", 80_000: "1 min 20 s", 1_500_000: "25 min", 7_500_000: "2 h 5 min"}
        self.assertEqual({ms: duration_text(ms) for ms in texts}, texts)
