"""Tests of ``vizd.sim.model.encoded``."""

from twisted.trial.unittest import TestCase

from tests.support.sim.recording_context import START_MS
from vizd.events.catalogue import EventClass
from vizd.sim.model.encoded import decode_event, encode_event, encode_timestamp
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, SwimEvt, VizEvent


class EncodedTests(TestCase):
    def test_an_encoded_event_decodes_to_the_same_event_and_has_its_class(self) -> None:
        event = VizEvent(ts_ms=START_MS, swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))
        self.assertEqual(decode_event(encode_event(event)), event)
        self.assertIs(encode_event(event)[1], EventClass.TRANSITION)

    def test_a_timestamp_field_before_an_event_without_one_sets_its_timestamp(self) -> None:
        timeless = VizEvent(swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE))
        event = VizEvent.FromString(encode_timestamp(START_MS) + timeless.SerializeToString())
        self.assertEqual((event.ts_ms, event.swim), (START_MS, timeless.swim))
