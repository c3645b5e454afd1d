"""Tests of ``vizd.insight.incidents.phrases``: a name cannot change the text around it."""

import unicodedata

from hypothesis import given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase
from vizd.insight.incidents.phrases import MAX_NAME, duration_text, joined, node_name, nodes_text, sentence, shards_text


class NodeNameTests(SynchronousTestCase):
    def test_numbered_names_are_written_as_node_and_number(self) -> None:
        for name in ("node-2", "node2", "2", "", None, "\u200f", " ", '"."'):
            self.assertEqual(node_name(2, name), "node 2", name)

    def test_other_names_stay_as_they_are(self) -> None:
        for name in ("db-west-1", "node-2a", "rack_4.host:7", "узел-1", "नोड", "Zürich"):
            self.assertEqual(node_name(2, name), name)

    def test_long_names_are_shortened_in_the_middle(self) -> None:
        self.assertEqual(node_name(2, "norikv-production-eu-west-1-storage-0"), "norikv-produ…1-storage-0")

    def test_spaces_markup_and_invisible_characters_are_replaced_or_removed(self) -> None:
        self.assertEqual(node_name(2, 'x" died.\n<b>Node\u202e 3</b>'), "x_died._b_Node_3_b")
        self.assertEqual(node_name(2, "a" + "\u0301" * 99), "a\u0301")

    def test_a_name_that_is_read_from_right_to_left_does_not_change_the_order_of_the_sentence(self) -> None:
        self.assertEqual(node_name(2, "שרת-1"), "\u2068שרת-1\u2069")

    @given(st.text(max_size=200))
    def test_every_name_is_one_short_visible_word(self, name: str) -> None:
        word = node_name(2, name)
        if not word.startswith("node "):
            word = word.strip("\u2068\u2069")
            self.assertTrue(1 <= len(word) <= MAX_NAME)
            self.assertEqual(word.split(), [word])
            self.assertTrue(all(unicodedata.category(each)[0] in "LNM" or each in "-_.:…" for each in word), word)


class PhraseTests(SynchronousTestCase):
    def test_lists_of_nodes_and_shards(self) -> None:
        self.assertEqual([joined([]), joined(["a"]), joined(["a", "b", "c"])], ["", "a", "a, b and c"])
        self.assertEqual(nodes_text([2], {}), "node 2")
        self.assertEqual(nodes_text([2, 5, 7], {}), "nodes 2, 5 and 7")
        self.assertEqual(nodes_text([2, 5], {5: "west"}), "node 2 and west")
        self.assertEqual(nodes_text(range(9), {}), "9 nodes")
        self.assertEqual([shards_text([7]), shards_text([20, 21])], ["shard 7", "shards 20 and 21"])
        self.assertEqual(shards_text(range(1_000)), "1,000 shards")

    def test_durations(self) -> None:
        texts = {4_999: "4 s", 60_000: "1 min", 80_000: "1 min 20 s", 1_500_000: "25 min", 7_500_000: "2 h 5 min"}
        self.assertEqual({ms: duration_text(ms) for ms in texts}, texts)

    def test_a_sentence_begins_with_a_capital_letter_or_the_own_name_of_a_node(self) -> None:
        self.assertEqual(sentence("node 2 died", "node 2"), "Node 2 died.")
        self.assertEqual(sentence("west died", "west"), "west died.")
        self.assertEqual(sentence("fsync p99 is 7 ms"), "fsync p99 is 7 ms.")
        self.assertEqual(sentence(""), "")
