"""The ids of events can be read from received messages in both encodings, and wrong events are detected."""

from io import BytesIO

import msgspec
from twisted.trial.unittest import SynchronousTestCase

from bench.harness.filters import Asked
from bench.invariants.events import StrayEvent, id_of, node_of, seq_of
from bench.invariants.transcript import Transcript, read
from bench.tests.transcripts import FORMS, NODES, batches, note, windows
from vizd.events.decode import Decoder
from vizd.events.facet import Facets
from vizd.stream.encoding import MESSAGEPACK

SEQS = range(1, 600)


def received(node: int) -> list[bytes]:
    """Return the events as the daemon encodes them."""
    decoded = Decoder(node, Facets()).decode([FORMS.event(id_of(node, seq)) for seq in SEQS], 1)
    assert not decoded.rejections
    return decoded.fragments


class EventsTests(SynchronousTestCase):
    """Conversion of a seq to an event and back."""

    def test_ids_are_read_from_events_that_the_daemon_has_encoded(self) -> None:
        for node in range(1, NODES + 1):
            ids = [id_of(node, seq) for seq in SEQS]
            texts = received(node)
            self.assertEqual(list(FORMS.ids_from_json(b"[" + b",".join(texts) + b"]")), ids)
            self.assertEqual(list(FORMS.ids_from_messagepack(MESSAGEPACK.events(texts))), ids)
            self.assertEqual([(node_of(each), seq_of(each)) for each in ids], [(node, seq) for seq in SEQS])

    def test_equal_values_in_another_encoding_are_accepted(self) -> None:
        text = received(1)[3]
        other = b" ".join([text[:1], text[1:]])
        self.assertEqual(list(FORMS.ids_from_json(b"[" + other + b"]")), [id_of(1, 4)])
        self.assertEqual(list(FORMS.ids_from_json(b"[ " + text + b", " + other + b"]")), [id_of(1, 4)] * 2)
        self.assertEqual(list(FORMS.ids_from_json(b"[]")), [])

    def test_wrong_events_are_detected(self) -> None:
        text = received(1)[3]
        said = msgspec.json.decode(text)
        for spoiled in (
            said | {"node": 2}, said | {"x": 1},
            said | {"ts": id_of(1, 5)}, said | {"ts": id_of(9, 4)}, said | {"ts": 4},
        ):  # fmt: skip
            with self.assertRaises(StrayEvent):
                FORMS.ids_from_json(msgspec.json.encode([spoiled]))
            with self.assertRaises(StrayEvent):
                FORMS.ids_from_messagepack([msgspec.msgpack.encode(spoiled)])

    def test_every_kind_of_filter_passes_some_events(self) -> None:
        for asked in (
            Asked("", types=("raft",)), Asked("", types=("cache",)), Asked("", nodes=(2,)), Asked("", shards=(3,)),
            Asked("", types=("Wal",), nodes=(1,), shards=(3,)),
        ):  # fmt: skip
            self.assertTrue(0 < FORMS.share(asked) < 1, asked)


class TranscriptTests(SynchronousTestCase):
    """Writing and reading of transcripts."""

    def test_written_records_are_read_and_incomplete_files_rejected(self) -> None:
        records = [note("connect", position=None), *batches(windows(), 0, 3), note("left")]
        file = BytesIO()
        Transcript(file).write(records)
        self.assertEqual(list(read(file.getvalue())), records)
        for size in (1, 40, len(file.getvalue()) - 1):
            with self.assertRaises(ValueError):
                list(read(file.getvalue()[:size]))
