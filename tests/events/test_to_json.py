"""Tests of ``vizd.events.to_json``. ``test_decode`` tests the JSON that the generated functions return."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.events.catalogue import KINDS
from vizd.events.facet import Facets
from vizd.events.to_json import InvalidEvent, compile_writer, writer_source
from vizd.wire.vizd_pb2 import CompEvt, VizEvent

BY_NAME = {str(kind): kind for kind in KINDS}


class WritersTests(SynchronousTestCase):
    def test_each_kind_has_a_function(self) -> None:
        for kind in KINDS:
            self.assertTrue(callable(compile_writer(kind)(1, Facets())), str(kind))

    def test_the_function_reads_each_field_once(self) -> None:
        for kind in KINDS:
            text = writer_source(kind)
            for each in kind.fields:
                self.assertEqual(
                    text.count(f" = inside.{each.proto_name}\n") + text.count(f" = message.{each.proto_name}\n"), 1
                )

    def test_no_facet_is_appended_for_an_invalid_event(self) -> None:
        facets: list[object] = []
        event = VizEvent(ts_ms=1, compaction=CompEvt(node=1, level=256, start={}))
        write = compile_writer(BY_NAME["Compaction.Start"])(7, Facets())
        with self.assertRaises(InvalidEvent) as caught:
            write(event, event.compaction, 5, facets)  # type: ignore[arg-type]
        self.assertEqual(caught.exception.args, ("compaction.level", "256 does not fit in 8 bits: 0 to 255"))
        self.assertEqual(facets, [])
