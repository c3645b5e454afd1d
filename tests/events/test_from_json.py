"""Tests of ``vizd.events.from_json``."""

import copy
import json
from typing import Any

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.strategies import Sent, good
from tests.support.search import given
from tools.samples import sample
from vizd.events.catalogue import KINDS
from vizd.events.decode import Decoder
from vizd.events.facet import Facets
from vizd.events.from_json import event_from_json

FSYNC = {
    "ts": 5,
    "node": 1,
    "event": {"type": "Wal", "data": {"node": 1, "seg": 2, "kind": {"kind": "Fsync", "ms": 3}}},
    "shard": 4,
}
SWIM = {"ts": 5, "node": 1, "event": {"type": "Swim", "data": {"node": 1, "kind": "Alive"}}}


def changed(event: dict[str, Any], value: Any, *path: str) -> dict[str, Any]:
    """Return a copy of ``event`` with ``value`` at ``path``; ``...`` removes the key."""
    event = copy.deepcopy(event)
    container = event
    for name in path[:-1]:
        container = container[name]
    if value is ...:
        del container[path[-1]]
    else:
        container[path[-1]] = value
    return event


class ParseTests(SynchronousTestCase):
    @given(good())
    def test_a_parsed_event_has_the_same_json_as_the_original(self, sent: Sent) -> None:
        [text] = Decoder(1, Facets()).decode([sent.event], 9).fragments
        [again] = Decoder(1, Facets()).decode([event_from_json(json.loads(text))], 9).fragments
        self.assertEqual(again, text)

    def test_the_error_for_an_invalid_event_names_the_field(self) -> None:
        for wrong, expected in (
            ({}, "an event has"),
            ({"ts": 1, "event": 5}, "an event has"),
            (changed(FSYNC, "Walrus", "event", "type"), "Walrus"),
            (changed(FSYNC, ["Wal"], "event", "type"), "event.type"),
            (changed(FSYNC, 7, "event", "data"), "event.type"),
            (changed(FSYNC, -1, "ts"), "ts"),
            (changed(FSYNC, "x", "shard"), "shard"),
            (changed(FSYNC, None, "shard"), "shard"),
            (changed(FSYNC, ..., "event", "data", "seg"), "seg is missing"),
            (changed(FSYNC, 2**64, "event", "data", "seg"), "seg"),
            (changed(FSYNC, 1.5, "event", "data", "seg"), "seg"),
            (changed(FSYNC, "Fsync", "event", "data", "kind"), "kind"),
            (changed(FSYNC, "Sync", "event", "data", "kind", "kind"), "no such kind"),
            (changed(FSYNC, ["Fsync"], "event", "data", "kind", "kind"), "no such kind"),
            (changed(FSYNC, ..., "event", "data", "kind", "ms"), "ms is missing"),
            (changed(SWIM, {"kind": "Alive"}, "event", "data", "kind"), "no such kind"),
            (changed(SWIM, ..., "event", "data", "kind"), "no such kind"),
        ):
            with self.assertRaisesRegex(ValueError, expected):
                event_from_json(wrong)

    def test_a_number_is_not_a_boolean(self) -> None:
        [kind] = (each for each in KINDS if each.name == "WritePressureUpdate")
        with self.assertRaisesRegex(ValueError, "high"):
            event_from_json(changed(sample(kind), 1, "event", "data", "kind", "high"))

    def test_an_integer_that_is_too_large_for_a_float_is_an_invalid_value(self) -> None:
        event = {"ts": 5, "node": 1, "event": {"type": "Cache", "data": {"name": "block", "hit_ratio": 10**400}}}
        with self.assertRaisesRegex(ValueError, "hit_ratio"):
            event_from_json(event)

    @given(good(), st.data())
    def test_an_invalid_event_raises_only_value_error(self, sent: Sent, data: st.DataObject) -> None:
        [text] = Decoder(1, Facets()).decode([sent.event], 9).fragments
        event = json.loads(text)
        within = [event, event["event"], event["event"]["data"]]
        if isinstance(event["event"]["data"].get("kind"), dict):
            within.append(event["event"]["data"]["kind"])
        container = data.draw(st.sampled_from(within))
        container[data.draw(st.sampled_from(sorted(container)))] = data.draw(
            st.one_of(
                st.none(), st.integers(), st.text(), st.lists(st.integers()), st.dictionaries(st.text(), st.text())
            )
        )
        try:
            event_from_json(event)
        except ValueError as error:
            self.assertTrue(str(error))
