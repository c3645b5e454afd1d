"""Tests of ``vizd.diagnosis.verdicts.labels``: a name cannot change the text around it."""

import unicodedata

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.diagnosis.verdicts.labels import MAX_NAME, Labels, short_name


class NodeNameTests(SynchronousTestCase):
    def test_numbered_names_are_written_as_node_and_number(self) -> None:
        for name in ("node-2", "node2", "2", "", None, "\u200f", " ", '"."'):
            self.assertEqual(short_name(2, name), "node 2", name)

    def test_other_names_stay_as_they_are(self) -> None:
        for name in ("db-west-1", "node-2a", "rack_4.host:7", "узел-1", "नोड", "Zürich"):
            self.assertEqual(short_name(2, name), name)

    def test_long_names_are_shortened_in_the_middle(self) -> None:
        self.assertEqual(short_name(2, "norikv-production-eu-west-1-storage-0"), "norikv-produ…1-storage-0")

    def test_spaces_markup_and_invisible_characters_are_replaced_or_removed(self) -> None:
        self.assertEqual(short_name(2, 'x" died.\n<b>Node\u202e 3</b>'), "x_died._b_Node_3_b")
        self.assertEqual(short_name(2, "a" + "\u0301" * 99), "a\u0301")

    def test_a_name_that_is_read_from_right_to_left_does_not_change_the_order_of_the_sentence(self) -> None:
        self.assertEqual(short_name(2, "שרת-1"), "\u2068שרת-1\u2069")

    @given(st.text(max_size=200))
    def test_every_name_is_one_short_visible_word(self, name: str) -> None:
        word = short_name(2, name)
        if not word.startswith("node "):
            word = word.strip("\u2068\u2069")
            self.assertTrue(1 <= len(word) <= MAX_NAME)
            self.assertEqual(word.split(), [word])
            for character in word:
                # The categories of Unicode for letters, numbers and accents.
                is_readable = unicodedata.category(character).startswith(("L", "N", "M"))
                self.assertTrue(is_readable or character in "-_.:…", word)


class LabelTests(SynchronousTestCase):
    def labels(self, *names: str | None) -> list[str]:
        """Return the labels of the nodes 1, 2 and so on, if they have these names."""
        labels = Labels()
        for node, name in enumerate(names, 1):
            labels.set_name(node, name)
        return [labels[node] for node in range(1, len(names) + 1)]

    def test_long_host_names_lose_their_domain(self) -> None:
        names = [f"norikv-cluster-{number}.norikv.default.svc" for number in (1, 2)]
        self.assertEqual(self.labels(*names), ["norikv-cluster-1", "norikv-cluster-2"])

    def test_names_that_would_be_equal_stay_longer_or_get_the_number_of_the_node(self) -> None:
        names = [f"db.storage.{site}.example.internal" for site in ("east", "west")]
        self.assertEqual(self.labels(*names), names)
        self.assertEqual(self.labels("db", "db", "node-4", None), ["db#1", "db#2", "node 4#3", "node 4#4"])

    @given(st.lists(st.none() | st.text("ab.- 1", max_size=80), max_size=6))
    def test_all_labels_differ(self, names: list[str | None]) -> None:
        self.assertEqual(len(set(self.labels(*names))), len(names))

    def test_nodes_are_listed_in_the_order_of_their_names(self) -> None:
        labels = Labels()
        for node, name in ((1, "db-10"), (2, "db-9"), (3, "db-1")):
            labels.set_name(node, name)
        self.assertEqual(labels.text([1, 2, 3]), "db-1, db-9 and db-10")

    def test_a_shortened_label_has_the_place_of_its_whole_name(self) -> None:
        labels = Labels()
        for node in (1, 2, 10):
            labels.set_name(node, f"norikv-storage-node-{node}-frankfurt")
        expected = [labels[1], labels[2], labels[10]]
        self.assertEqual(labels.in_order([10, 2, 1]), expected)
        self.assertEqual(labels.with_labels({7: "other"}).in_order([10, 2, 1]), expected)

    def test_lists_of_nodes(self) -> None:
        labels = Labels()
        self.assertEqual([labels.text([2]), labels.text([7, 2, 5])], ["node 2", "nodes 2, 5 and 7"])
        labels.set_name(5, "west")
        self.assertEqual([labels.text([2, 5]), labels.text(range(9))], ["node 2 and west", "nodes 0, 1, 2 and 6 more"])

    def test_a_sentence_begins_with_a_capital_letter_or_the_own_name_of_a_node(self) -> None:
        labels = Labels()
        labels.set_name(5, "west")
        clauses = ("node 2 died", "west died", "west, east and north died", "fsync p99 is 7 ms", "")
        self.assertEqual(
            [labels.sentence(clause) for clause in clauses],
            ["Node 2 died.", "west died.", "west, east and north died.", "fsync p99 is 7 ms.", ""],
        )
