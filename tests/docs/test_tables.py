"""The tables in ``docs/reference/configuration.md`` have the options of the daemon."""

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from vizd.config.options import OPTIONS

PAGE = (DOCS / "reference/configuration.md").read_text()


def table_rows() -> list[list[str]]:
    """Return the cells of all table rows, without backquotes."""
    rows = []
    for line in PAGE.splitlines():
        if line.startswith("| "):
            cells = line.replace("`", "").strip("|").split("|")
            rows.append([cell.strip() for cell in cells])
    return rows


class Configuration(SynchronousTestCase):
    def test_each_option_has_a_row_with_its_variable_and_default(self) -> None:
        rows = {first_cell: other_cells for first_cell, *other_cells in table_rows()}
        for option in OPTIONS:
            variable, default, _description = rows[f"--{option.name}"]
            self.assertEqual(variable, option.variable)
            if option.default is not None:
                self.assertEqual(default, option.default, option.name)
            else:
                # A default that is no fixed value is described in words, both on the page and in the help.
                self.assertEqual(bool(default), "[default: " in option.help, option.name)

    def test_every_variable_of_the_page_belongs_to_an_option(self) -> None:
        second_column = {row[1] for row in table_rows()}
        variables = {cell for cell in second_column if cell.startswith("VIZD_")}
        self.assertEqual(variables, {option.variable for option in OPTIONS})
