"""One option of the daemon: how its value is read from the command line or its variable."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from pathlib import Path
from typing import Any

from vizd.config import parsers
from vizd.config.environment import has_comment, is_quoted, variable_text

__all__ = ["ConfigError", "Option"]

_MAX_SHOWN_CHARS = 200
"""An error message repeats this much of an invalid value."""
_QUOTES_ADVICE = "its quotes count as part of the value, as with docker run --env-file: remove them"
_COMMENT_ADVICE = (
    "its # and the text after it count as part of the value, as with systemd and docker run --env-file:"
    " if they are a comment, move it to a line of its own"
)


class ConfigError(ValueError):
    """An invalid configuration. The text names the option, the error, and a valid value."""


@dataclass(frozen=True, slots=True)
class Option:
    """An option of the daemon.

    :ivar name: on the command line, without dashes.
    :ivar parse: converts the text to the value; raises ``ValueError`` with a description of valid values.
    :ivar default: as text; ``None`` if there is none, or ``help`` describes it.
    :ivar is_secret: the text can contain a password, so messages do not repeat it.
    :ivar is_flag: it takes no value on the command line. Only its variable has one.
    :ivar parse_all: converts all texts of an option whose repetitions add up. Of any other, the last one counts.
    """

    name: str
    parse: Callable[[str], Any]
    _: KW_ONLY
    help: str
    default: str | None = None
    is_secret: bool = False
    is_flag: bool = False
    parse_all: Callable[[Sequence[str]], Any] | None = None

    @property
    def variable(self) -> str:
        """The name of the environment variable."""
        return "VIZD_" + self.name.upper().replace("-", "_")

    @property
    def attribute(self) -> str:
        """The name of the attribute of ``Config``."""
        return self.name.replace("-", "_")

    def read(self, options: Mapping[str, Any], environment: Mapping[str, str]) -> Any:
        """Return the value from the command line, the variable or the default; ``None`` if none of them has one.

        :raises ConfigError: the value is invalid.
        """
        # Twisted gives 1 for a flag that is on the command line, and 0 for one that is not.
        given = options.get(self.name)
        if given is not None and not (self.is_flag and given == 0):
            return self._parse_from(f"--{self.name}", str(given))
        text = variable_text(environment, self.variable)
        if text is not None:
            self._check_shell_syntax(text)
            return self._parse_from(self.variable, text)
        if self.default is not None:
            return self.parse(self.default)
        return None

    def is_given(self, options: Mapping[str, Any], environment: Mapping[str, str]) -> bool:
        """Return whether the command line or the variable has a value."""
        return bool(options.get(self.name)) or variable_text(environment, self.variable) is not None

    def _parse_from(self, source: str, text: str) -> Any:
        try:
            return self.parse(text.strip())
        except ValueError as error:
            shown = "its value" if self.is_secret else repr(text[:_MAX_SHOWN_CHARS])
            raise ConfigError(f"{source}: {shown} is wrong: {error}") from None

    def _check_shell_syntax(self, text: str) -> None:
        """Refuse the text of a variable if a shell would have removed a part of it."""
        if is_quoted(text):
            advice = _QUOTES_ADVICE
        elif has_comment(text):
            advice = _COMMENT_ADVICE
        else:
            return
        if self.parse is parsers.directory:
            literal_path = str(Path(text).absolute())
            advice += f"; if an earlier start has stored data in {literal_path!r}, move it to the right directory"
        raise ConfigError(f"{self.variable}: {advice}")
