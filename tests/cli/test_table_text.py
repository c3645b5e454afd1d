"""Tests of ``vizd.cli.table_text``."""

from hypothesis import strategies as st
from rich.cells import cell_len
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import given
from vizd.cli.table_text import wrapped_rows


class WrappedRowsTests(SynchronousTestCase):
    def test_the_widest_column_is_wrapped_at_spaces(self) -> None:
        rows = [("node", "text", "n"), ("\u8282\u70b9", "a flush has ended", "1"), ("\x1b", "", "2")]
        expected = ["node  text       n", "\u8282\u70b9  a flush    1\n      has ended", "\\x1b             2"]
        self.assertEqual(wrapped_rows(rows, width=18), expected)

    @given(st.lists(st.text("ab \u8282", max_size=30), min_size=2, max_size=2), st.integers(6, 40))
    def test_a_row_fits_and_loses_only_spaces(self, row: list[str], width: int) -> None:
        [text] = wrapped_rows([row], width)
        self.assertLessEqual(max(map(cell_len, text.split("\n"))), width)
        self.assertEqual(sorted("".join(text.split())), sorted("".join(row).replace(" ", "")))
