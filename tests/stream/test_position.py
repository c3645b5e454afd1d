"""Tests of ``vizd.stream.position``."""

import re

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.eventlog.window import START, Position
from vizd.stream.position import ParsedPosition, parse_position, position_to_text

EPOCH, OTHER = bytes(range(8)), bytes(8)
U64 = st.integers(0, 2**64 - 1)
POSITIONS = st.builds(Position, U64, U64, st.integers(1, 2**64 - 1) | st.none())
TEXT = position_to_text(EPOCH, Position(7, 1_000, 1_765_000_000_000))


class PositionTextTests(SynchronousTestCase):
    """Positions as clients receive them."""

    @given(POSITIONS, st.binary(min_size=8, max_size=8))
    def test_a_position_is_the_same_after_encoding_and_parsing(self, position: Position, epoch: bytes) -> None:
        text = position_to_text(epoch, position)
        self.assertTrue(re.fullmatch(r"[A-Za-z0-9._~-]{1,64}", text), text)
        self.assertEqual(parse_position(epoch, text).position, position)

    @given(POSITIONS, st.booleans())
    def test_the_text_has_whether_the_state_was_still_to_be_sent(self, position: Position, expected: bool) -> None:
        text = position_to_text(EPOCH, position, is_before_state=expected)
        self.assertEqual(parse_position(EPOCH, text), ParsedPosition(position, expected, unsent_after_ms=None))

    @given(POSITIONS, st.booleans(), st.none() | st.integers(0, 2**48 - 1))
    def test_the_text_has_since_when_values_were_unsent(self, position: Position, state: bool, ms: int | None) -> None:
        text = position_to_text(EPOCH, position, is_before_state=state, unsent_after_ms=ms)
        self.assertRegex(text, r"^[A-Za-z0-9_-]{48,56}$")
        self.assertEqual(parse_position(EPOCH, text), ParsedPosition(position, state, ms))

    def test_a_position_of_an_earlier_release_is_still_valid(self) -> None:
        text = "AAECAwQFBgcAAAAAAAAABwAAAAAAAAPoAAABmvIysgD1Yp4u"
        self.assertEqual(parse_position(EPOCH, text).position, Position(7, 1_000, 1_765_000_000_000))

    def test_the_beginning_of_the_log_is_a_position_too(self) -> None:
        self.assertEqual(parse_position(EPOCH, position_to_text(EPOCH, START)).position, START)

    def test_a_position_of_another_log_is_an_error(self) -> None:
        with self.assertRaisesRegex(ValueError, "another"):
            parse_position(OTHER, TEXT)

    def test_a_wrong_character_at_any_place_is_an_error(self) -> None:
        for at in range(len(TEXT)):
            for other in "A5_-":
                if other != TEXT[at]:
                    with self.assertRaises(ValueError, msg=f"{other} at {at}"):
                        parse_position(EPOCH, TEXT[:at] + other + TEXT[at + 1 :])

    @given(st.text(max_size=100))
    def test_any_other_text_is_malformed(self, text: str) -> None:
        with self.assertRaisesRegex(ValueError, "malformed"):
            parse_position(EPOCH, text)

    def test_a_text_that_is_almost_a_position_is_malformed(self) -> None:
        for text in ("", TEXT[:-1], TEXT + "A", TEXT[:-1] + "=", TEXT[:-1] + "é", " " + TEXT[1:], TEXT + "\n", "0"):
            with self.assertRaisesRegex(ValueError, "malformed"):
                parse_position(EPOCH, text)
