"""Tests of ``vizd.state.codec``."""

from collections.abc import Sequence

import msgspec
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.state.codec import KeyframeCodec


class Line(msgspec.Struct, array_like=True, tag="line"):
    text: str


class Number(msgspec.Struct, array_like=True, tag="number"):
    value: int


class Place(msgspec.Struct, array_like=True, tag="place"):
    """A content that ``CODEC`` does not know."""


CODEC: KeyframeCodec[Line | Number] = KeyframeCodec(3, Line | Number)


class CodecTests(SynchronousTestCase):
    @given(st.lists(st.builds(Line, st.text()) | st.builds(Number, st.integers(0, 2**64 - 1))))
    def test_decoded_contents_are_equal_to_the_encoded_ones(self, contents: list[Line | Number]) -> None:
        self.assertEqual(list(CODEC.decode_pieces(CODEC.encode_contents(contents))), contents)

    def test_each_piece_is_made_when_it_is_requested(self) -> None:
        remaining = iter([Line("a"), Line("b")])
        pieces = CODEC.encode_contents(remaining)
        next(pieces)
        self.assertEqual(list(remaining), [Line("b")])

    def refused(self, pieces: Sequence[bytes], why: str) -> None:
        with self.assertRaisesRegex(ValueError, why):
            list(CODEC.decode_pieces(pieces))

    def test_a_changed_byte_is_detected(self) -> None:
        pieces = list(CODEC.encode_contents([Line("one"), Number(2)]))
        for index, piece in enumerate(pieces):
            for offset in range(len(piece)):
                changed = piece[:offset] + bytes([piece[offset] ^ 0x10]) + piece[offset + 1 :]
                self.refused([*pieces[:index], changed, *pieces[index + 1 :]], f"keyframe, piece {index}: ")

    def test_a_missing_or_additional_piece_is_detected(self) -> None:
        pieces = list(CODEC.encode_contents([Line("one"), Number(2)]))
        self.refused([], "the last piece is missing after 0 pieces")
        self.refused(pieces[:-1], "the last piece is missing after 2 pieces")
        self.refused(pieces[1:], "piece 0: it has the index 1")
        self.refused([*pieces, pieces[-1]], "piece 3: it follows the last piece")
        self.refused([pieces[0][:4]], "piece 0: 4 bytes are too few for a piece")

    def test_a_keyframe_has_to_begin_with_its_position(self) -> None:
        for contents in ([], [Line("one"), Number(2)]):
            with self.assertRaisesRegex(ValueError, "the position must be the first piece"):
                CODEC.decode_with_header(Number, CODEC.encode_contents(contents))

    def test_another_version_and_other_contents_are_refused(self) -> None:
        older: KeyframeCodec[Line] = KeyframeCodec(2, Line)
        self.refused(
            list(older.encode_contents([Line("one")])), "piece 0: it has version 2, but only version 3 can be read"
        )
        other: KeyframeCodec[Place] = KeyframeCodec(3, Place)
        self.refused(list(other.encode_contents([Place()])), "piece 0: .*place")
