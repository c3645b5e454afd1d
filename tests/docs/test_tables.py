"""Tables in ``docs/`` match the code."""

from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from vizd.config.options import OPTIONS


def rows(page: str) -> list[list[str]]:
    """Return the cells of all table rows, without backquotes."""
    lines = [line for line in (DOCS / page).read_text().splitlines() if line.startswith("| ")]
    return [[cell.strip().replace("`", "") for cell in line.strip("|").split("|")] for line in lines]


class Configuration(SynchronousTestCase):
    def test_each_option_has_a_row_with_its_variable_and_default(self) -> None:
        by_option = {row[0]: row[1:3] for row in rows("reference/configuration.md")}
        for option in OPTIONS:
            variable, default = by_option[f"--{option.name}"]
            self.assertEqual(variable, option.variable)
            if option.default is not None:
                self.assertEqual(default, option.default, option.name)
            else:  # Both describe the default in words.
                self.assertEqual(bool(default), "[default: " in option.help, option.name)

    def test_every_variable_of_the_page_belongs_to_an_option(self) -> None:
        named = {row[1] for row in rows("reference/configuration.md") if row[1].startswith("VIZD_")}
        self.assertEqual(named, {option.variable for option in OPTIONS})
