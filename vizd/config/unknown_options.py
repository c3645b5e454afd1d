"""The advice for an option after ``vizd`` that the daemon does not know. It may be one of ``twistd``, or mistyped."""

from collections.abc import Sequence
from difflib import get_close_matches

from twisted.python.usage import Options

from vizd.util.name_hints import name_hint

__all__ = ["unknown_option_hint"]

_LIKELY_MEANT = {
    "h": "for help, use --help",
    "http-port": "for the HTTP port, use --port",
    "p": "for the port, use --port",
    "debug": "for debug logging, use --log-level debug",
}
"""The nearest option would mislead for these. With the last two, ``twistd`` would start a profiler or a debugger."""
_MIN_SIMILARITY = 0.85
"""By this measure of ``difflib``, ``log-file`` is near twistd's ``logfile``, and ``uri`` is not near its ``uid``."""


def unknown_option_hint(name: str, arguments: Sequence[str], own: Options, twistd: Options | None) -> str:
    """Return a clause that says what to write instead of an option.

    :param name: the unknown option, without its leading dashes.
    :param arguments: all that follows ``vizd`` on the command line.
    :param own: the options of the daemon.
    :param twistd: the options of ``twistd``; ``None`` if another program starts the daemon.
    """
    own_options = sorted(f"--{each.removesuffix('=')}" for each in own.longOpt)
    # Of ``-data-dir``, the parser reports only the first letter.
    for argument in arguments:
        option, _, _ = argument.partition("=")
        if option.startswith(f"-{name}") and f"-{option}" in own_options:
            return f"write -{option}, with two dashes"

    hint_of_twistd = None if twistd is None else _hint_of_twistd(name, twistd, own_options)
    likely_meant = _LIKELY_MEANT.get(name)
    if likely_meant and hint_of_twistd:
        return f"{likely_meant}; {hint_of_twistd}"
    return likely_meant or hint_of_twistd or name_hint(name, own_options)


def _hint_of_twistd(name: str, twistd: Options, own_options: Sequence[str]) -> str | None:
    """Return the advice for an option of ``twistd``, which may be mistyped; ``None`` for any other name."""
    matches = get_close_matches(name, twistd.synonyms, n=1, cutoff=_MIN_SIMILARITY)
    if not matches:
        return None
    # The long name shows the user what a letter does.
    long_name = twistd.synonyms[matches[0]]
    if f"--{long_name}" in own_options:
        # Both have ``--help`` and ``--version``, and after ``vizd`` the user means ours.
        return None
    takes_value = f"{long_name}=" in twistd.longOpt
    usage = f"--{long_name} VALUE" if takes_value else f"--{long_name}"
    return f"if you mean --{long_name} of twistd, put it before vizd, as in: twistd {usage} vizd"
