"""Tests of ``vizd.state.newest.keys``: the keys match those of the model, which parses the events."""

import json
from typing import Any

from hypothesis import strategies as st
from twisted.trial.unittest import TestCase

from tests.support.events.decoded import window_event
from tests.support.events.strategies import Sent, good
from tests.support.folds.state_model import KEPT, kind_and_fields
from tests.support.search import given
from vizd.events.catalogue import KINDS
from vizd.events.decode import Decoder
from vizd.events.facet import Facet, Facets
from vizd.events.json_layout import term_of
from vizd.state.newest.keys import Keys

_FACETS = Facets()


def decoded(sent: Sent) -> tuple[Facet, bytes]:
    """Return the facet and fragment of an event."""
    found = Decoder(1, _FACETS).decode([sent.event], now_ms=1)
    return found.facets[0], found.fragments[0]


def model_key(fragment: bytes) -> tuple[Any, ...] | None:
    """Return the key according to the model; ``None`` if the event has none."""
    kind, fields = kind_and_fields(json.loads(fragment))
    if kind not in KEPT:
        return None
    _, lifecycle, names = KEPT[kind]
    return (lifecycle, *(fields.get(name) for name in names))


class AnyEvent(TestCase):
    @given(good(), good())
    def test_keys_are_equal_exactly_if_those_of_the_model_are(self, one: Sent, other: Sent) -> None:
        keys = Keys()
        found = []
        for facet, fragment in (decoded(one), decoded(other)):
            expected = model_key(fragment)
            self.assertEqual(keys[facet] is None, expected is None)
            if expected is not None:
                found.append((keys.key_of(facet, fragment), expected))
        if len(found) == 2:
            (key, expected), (other_key, other_expected) = found
            self.assertEqual(key == other_key, expected == other_expected)

    @given(st.integers(0, 2**64 - 1), st.sampled_from(["Raft.LeaderElected", "Raft.StepDown"]))
    def test_a_term_is_read_completely(self, term: int, name: str) -> None:
        self.assertEqual(term_of(window_event(name, shard=3, term=term)[1]), term)


class KindsOfTheCatalogue(TestCase):
    def test_every_kind_that_has_a_key_is_in_the_model(self) -> None:
        classes = {str(kind): kind.event_class.value for kind in KINDS if kind.key}
        self.assertEqual(classes, {name: event_class for name, (event_class, _, _) in KEPT.items()})

    def test_a_kind_of_class_log_has_no_key(self) -> None:
        with self.assertRaisesRegex(ValueError, "Wal.SegmentGc is of a class that has no keys"):
            Keys().key_of(*window_event("Wal.SegmentGc"))

    def test_the_number_of_cached_facets_is_bounded(self) -> None:
        class Few(Keys):
            MAX_KEPT = 3

        keys = Few()
        for node in range(1, 1 + 10):
            facet, fragment = window_event("Wal.Fsync", node=node)
            self.assertEqual(keys.key_of(facet, fragment), f"Wal.Fsync/{node}//".encode())
            self.assertLessEqual(len(keys), 3)
