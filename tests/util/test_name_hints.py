"""Tests of ``vizd.util.name_hints``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.util.name_hints import name_hint

NEAREST = "the nearest known one is "


class NameHintTests(SynchronousTestCase):
    def test_the_nearest_name_is_found(self) -> None:
        known = ("from", "to", "types", "nodes", "shards", "max_kbps")
        for unknown, nearest in (("type", "types"), ("SHARD", "shards"), ("maxKbps", "max_kbps"), ("form", "from")):
            self.assertEqual(name_hint(unknown, known), NEAREST + nearest)

    def test_the_usual_words_for_a_range_lead_to_its_ends(self) -> None:
        for start, end in (("from", "to"), ("from_ms", "to_ms"), ("--from", "--to")):
            hints = [name_hint(word, ("nodes", start, end)) for word in ("since", "Start", "--until", "end")]
            self.assertEqual(hints, [NEAREST + start] * 2 + [NEAREST + end] * 2)

    def test_all_names_are_listed_if_none_is_near(self) -> None:
        self.assertEqual(name_hint("format", ("from", "to")), "the known ones are from, to")
        self.assertEqual(name_hint("--since", ("--json", "--url")), "the known ones are --json, --url")

    def test_one_letter_is_near_no_name(self) -> None:
        self.assertEqual(name_hint("-o", ("--to", "--ca")), "the known ones are --to, --ca")

    def test_a_word_for_a_range_is_not_near_a_name_with_another_meaning(self) -> None:
        self.assertEqual(name_hint("start", ("state", "json")), "the known ones are state, json")
