"""``docs/reference/vizctl.md`` lists all commands and options of ``vizctl``."""

import re

import click
from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from vizd.cli.main import vizctl

PAGE = (DOCS / "reference/vizctl.md").read_text()
OPTION_ROW = re.compile(r"^\| `(--[\w-]+)` \| (?:`(\w+)`)?", re.MULTILINE)
"""A common option, and its environment variable if it has one."""
COMMAND_ROW = re.compile(r"^\| `(\w[\w-]*)` \|.*\|(.*)\|$", re.MULTILINE)
"""A command, and the last cell of its row, which lists its options."""


def long_options(command: click.Command) -> set[str]:
    """Return the options of a command that start with ``--``, without ``--help``."""
    names = {name for parameter in command.params for name in parameter.opts}
    return {name for name in names if name.startswith("--") and name != "--help"}


class Vizctl(SynchronousTestCase):
    def test_the_common_options_are_listed_with_their_variables(self) -> None:
        listed = dict(OPTION_ROW.findall(PAGE))
        self.assertEqual(set(listed), long_options(vizctl) - {"--version"})

        # NO_COLOR works, but is not declared as the variable of this option.
        listed["--no-color"] = ""
        variables = {option.opts[0]: option.envvar or "" for option in vizctl.params if option.opts[0] in listed}
        self.assertEqual(listed, variables)

    def test_each_command_is_listed_with_its_options(self) -> None:
        rows = COMMAND_ROW.findall(PAGE)
        self.assertEqual({name for name, _ in rows}, set(vizctl.commands))
        for name, options_cell in rows:
            # For the many options of this command, the page refers to its help.
            if name == "simulate":
                continue
            listed = set(re.findall(r"`(--[\w-]+)`", options_cell))
            own_options = long_options(vizctl.commands[name]) - long_options(vizctl)
            self.assertEqual(listed, own_options, name)
