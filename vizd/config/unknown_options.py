"""The advice for an option after ``vizd`` that the daemon does not know. It may be one of ``twistd``, or mistyped."""

from collections.abc import Iterable

from twisted.python.usage import Options

from vizd.util.name_hints import name_hint

__all__ = ["unknown_option_hint"]

_LIKELY_MEANT = {"p": "for the port, use --port", "debug": "for debug logging, use --log-level debug"}
"""``twistd`` has these options too, but would start a profiler or a debugger."""


def unknown_option_hint(name: str, own_names: Iterable[str], twistd: Options | None) -> str:
    """Return a clause that says what to write instead of an option. All names are without their leading dashes.

    :param twistd: the options of ``twistd``; ``None`` if another program starts the daemon.
    """
    usage = _usage_in_twistd(name, twistd) if twistd is not None else None
    if usage is None:
        return name_hint(name, [f"--{own}" for own in own_names])
    remedy = f"put it before vizd, as in: twistd {usage} vizd"
    if name in _LIKELY_MEANT:
        return f"{_LIKELY_MEANT[name]}; if you mean the option of twistd, {remedy}"
    return f"it belongs to twistd, so {remedy}"


def _usage_in_twistd(name: str, twistd: Options) -> str | None:
    """Return how ``twistd`` takes an option, such as ``--pidfile VALUE`` for ``pid-file``; ``None`` if it does not.

    This has the long name also for a letter, so that the user sees what the option does.
    """
    long_name = twistd.synonyms.get(name) or twistd.synonyms.get(name.replace("-", ""))
    if long_name is None:
        return None
    takes_value = f"{long_name}=" in twistd.longOpt
    return f"--{long_name} VALUE" if takes_value else f"--{long_name}"
