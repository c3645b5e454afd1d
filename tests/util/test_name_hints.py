"""Tests of ``vizd.util.name_hints``."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.util.name_hints import mistyped_name, name_hint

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


class MistypedNameTests(SynchronousTestCase):
    KNOWN = ("from", "to", "at", "types", "nodes", "max_kbps", "TOKEN_FILE", "REDIS_URL", "TLS_CERT")

    def test_case_and_separators_may_differ(self) -> None:
        for typed, meant in (("To", "to"), ("maxKbps", "max_kbps"), ("TOKENFILE", "TOKEN_FILE")):
            self.assertEqual(mistyped_name(typed, self.KNOWN), meant)

    def test_one_letter_may_be_missing_added_wrong_or_swapped(self) -> None:
        for typed in ("node", "odes", "noodes", "nodess", "nides", "ndoes", "nodse", "Node"):
            self.assertEqual(mistyped_name(typed, self.KNOWN), "nodes")

    def test_other_words_are_no_typing_errors(self) -> None:
        for typed in ("", "_", "nonce", "format", "token", "mode", "REDIS_HOST", "REDIS_PASSWORD", "TLS_CA"):
            self.assertIsNone(mistyped_name(typed, self.KNOWN), typed)

    def test_a_short_name_must_have_the_same_letters(self) -> None:
        for typed in ("t", "ts", "ta", "top"):
            self.assertIsNone(mistyped_name(typed, self.KNOWN), typed)

    def test_the_same_letters_win_over_an_edit(self) -> None:
        self.assertEqual(mistyped_name("Node", ("nodes", "node")), "node")
