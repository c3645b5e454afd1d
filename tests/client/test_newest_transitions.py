"""Tests of ``vizd.client.newest_transitions``: its keys are those of the daemon's state."""

from hypothesis import strategies as st
from twisted.trial.unittest import TestCase

from tests.support.events.strategies import Sent, good
from tests.support.search import given
from vizd.client import newest_transitions
from vizd.client.encode import event_class_of, framed, framed_event
from vizd.client.newest_transitions import MAX_EVENT_BYTES, NewestTransitions
from vizd.events.catalogue import EventClass
from vizd.events.decode import Decoder
from vizd.events.facet import Facets
from vizd.state.newest.keys import Keys
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, SWIM_KIND_SUSPECT, CacheEvt, SwimEvt, SwimKind, VizEvent

TRANSITIONS = good().filter(lambda sent: event_class_of(sent.event) is EventClass.TRANSITION)


def state_key(sent: Sent) -> bytes:
    """Return the key for which the daemon keeps the newest event."""
    found = Decoder(1, Facets()).decode([sent.event], now_ms=1)
    return Keys().key_of(found.facets[0], found.fragments[0])


def swim(node: int, kind: SwimKind = SWIM_KIND_ALIVE) -> bytes:
    return framed_event(VizEvent(swim=SwimEvt(node=node, kind=kind)))


class NewestTransitionsTests(TestCase):
    @given(st.lists(TRANSITIONS, max_size=6))
    def test_the_newest_event_of_each_key_of_the_state_is_kept(self, sent: list[Sent]) -> None:
        newest = NewestTransitions()
        expected: dict[bytes, bytes] = {}
        for each in sent:
            newest.add(framed_event(each.event))
            key = state_key(each)
            expected.pop(key, None)
            expected[key] = framed_event(each.event)
        self.assertEqual(list(newest), list(expected.values()))

    def test_above_the_maximum_the_key_that_changed_least_recently_is_deleted(self) -> None:
        self.patch(newest_transitions, "MAX_KEYS", 2)
        newest = NewestTransitions()
        for event in (swim(1), swim(2), swim(1, SWIM_KIND_SUSPECT), swim(3)):
            newest.add(event)
        self.assertEqual(list(newest), [swim(1, SWIM_KIND_SUSPECT), swim(3)])

    def test_a_transition_that_is_too_large_deletes_the_previous_one(self) -> None:
        newest = NewestTransitions()
        newest.add(swim(1))
        unknown_field = (
            b"\x9a\x06" + bytes([MAX_EVENT_BYTES & 0x7F | 0x80, MAX_EVENT_BYTES >> 7]) + b"x" * MAX_EVENT_BYTES
        )
        newest.add(framed(VizEvent(swim=SwimEvt(node=1, kind=SWIM_KIND_SUSPECT)).SerializeToString() + unknown_field))
        self.assertEqual(list(newest), [])

    def test_events_of_other_classes_are_ignored(self) -> None:
        newest = NewestTransitions()
        for encoded in (b"", b"\xff", VizEvent(cache=CacheEvt(name="block")).SerializeToString()):
            newest.add(framed(encoded))
        self.assertEqual(list(newest), [])
