"""Finds the mistakes in a line of ``--notify-file``. ``Receiver`` finds those that depend on the service of a URL.

Each check returns a clause that follows "line 2", or ``None``. No clause quotes the line, which has secrets.
"""

import re
from collections.abc import Callable, Sequence
from typing import Any
from urllib.parse import unquote

from vizd.diagnosis.findings.finding import SEVERITIES
from vizd.diagnosis.notify.plugins import load_plugin
from vizd.diagnosis.notify.receivers import parameter_names
from vizd.diagnosis.notify.receivers_line import Line
from vizd.util.shown_names import contains_token, find_name_problem

__all__ = ["check_line"]

_SEVERITY = "|".join(SEVERITIES)
_SEVERITY_AT_START = re.compile(rf"\W?(?:{_SEVERITY})\b", re.IGNORECASE)
_FURTHER_SEVERITY = re.compile(rf"[,;\s](?:{_SEVERITY})\s*=\s*(?P<url>[\w+.-]+://\S*)", re.IGNORECASE)
_VARIABLE = re.compile(r"\$\{\w+|\$\(\w+\)|\{\{|(?<=[/:@=])\$[A-Z][A-Z0-9_]+(?![^/:@?&])")
"""Matches what a shell or a template would have replaced."""
_QUOTED_URL = re.compile(r"""["'`‘’“”„«»][\w+.-]+://""")  # noqa: RUF001 -- word processors write these quotes
"""Matches the start of a URL in quotes."""
_FURTHER_LINK = re.compile(r"[,;]https?://", re.IGNORECASE)
_CHANNEL = re.compile(r"#\w")
"""Matches the start of a comment that may be meant as a channel."""
_CHANNEL_PARAMETERS = ("to", "channel", "channels")
"""The parameters with which a URL can list channels. Most services have only the first."""
_MAX_NAME_CHARACTERS = 48
"""So a name has under 200 bytes. It is a label in ``/metrics``, and some installations limit these to that length."""
_PART_OF_URL = re.compile(r":/|//|\bwww\.|\w\.[a-z]{2,}[/:]\w|\w:\S+@|[?&]\w+=", re.IGNORECASE)
"""Matches a scheme, a host with a path or a port, a user with a password, or a query."""
_LONG_KEY = re.compile(r"(?=[a-z]*\d)[a-z\d]{16}", re.IGNORECASE)
"""Matches the keys of most services, which can be shorter than a token of the daemon."""
_SHORT_KEY = re.compile(r"(?<![\w#@-])(?=[\w-]*\d)[\w-]{8,}")
"""Matches a word that is too short for a token, but can be a password or a key. A channel or a user is none."""
_MISPLACED_NAME = re.compile(r"""["“„«][^"“”«»/]*["“”»][\s:]*[\w+.-]+://""")
"""Matches a name that is directly before a URL."""
_NAME_EXAMPLE = 'warning "Team chat" = slack://A/B/C'


def check_line(line: Line) -> list[str]:
    """Return a clause for each harmless mistake of a line.

    :raises ValueError: it has a mistake with which a message would be lost, or go to the wrong receiver.
    """
    for check in _ERRORS:
        mistake = check(line)
        if mistake:
            raise ValueError(f"line {line.number} {mistake}")
    return [mistake for check in _WARNINGS if (mistake := check(line))]


def _unknown_tag(line: Line) -> str | None:
    """A mistyped severity must not count as none."""
    if line.tag is None or line.tag in SEVERITIES:
        return None
    return (
        "has a tag that is no severity; write one of info, warning and critical before the =, and a name in double"
        f" quotes, as in {_NAME_EXAMPLE}"
    )


def _secret_in_name(line: Line) -> str | None:
    """Viewers see the name."""
    if line.name is None:
        return None
    urls = unquote(" ".join(line.urls))
    repeats_key = any(word in urls for word in _SHORT_KEY.findall(line.name))
    has_token = _LONG_KEY.search(line.name) or contains_token(line.name)
    if _PART_OF_URL.search(line.name) or has_token or repeats_key or _repeats_secret_word(line.name, line.urls):
        return (
            "has a name that looks like a URL, a token or a key of its URL, and all viewers would see it; use words,"
            f" as in {_NAME_EXAMPLE}"
        )
    return None


def _repeats_secret_word(name: str, urls: Sequence[str]) -> bool:
    """Return whether a name has a password, or a topic of the public ntfy server. These can be ordinary words."""
    secrets = []
    for plugin in map(load_plugin, urls):
        if plugin is not None and plugin.password:
            secrets.append(unquote(plugin.password))
        if getattr(plugin, "mode", None) == "cloud":
            secrets += getattr(plugin, "topics", ())
    return any(re.search(rf"(?<!\w){re.escape(secret)}(?!\w)", name) for secret in secrets)


def _severity_in_name(line: Line) -> str | None:
    """The line would get the default severity, and miss the messages that it was meant for."""
    if line.tag is None and line.name is not None and line.name.lower() in SEVERITIES:
        return f"has its severity in quotes, where it would be a name; write it as in {_NAME_EXAMPLE}"
    return None


def _unusable_name(line: Line) -> str | None:
    """It has to fit into one line of a message."""
    if line.name is None:
        return None
    if not line.name:
        return "has an empty name; write one between the quotes, or remove them"
    return find_name_problem(line.name, _MAX_NAME_CHARACTERS)


def _name_without_url(line: Line) -> str | None:
    """It looks like a heading, but would not hold for the next lines."""
    if line.name is not None and line.urls == [""]:
        return f"has a name but no URL; write both in one line, as in {_NAME_EXAMPLE}"
    return None


def _misplaced_name(line: Line) -> str | None:
    """Apprise would only say that the URL is invalid."""
    if any(_MISPLACED_NAME.search(url) and load_plugin(url) is None for url in line.urls):
        return f"has a name that is not before its =; write one name for the line, as in {_NAME_EXAMPLE}"
    return None


def _severity_without_url(line: Line) -> str | None:
    """It looks like a heading, but would not hold for the next lines."""
    if line.tag is not None and line.urls == [""]:
        return "has a severity but no URL; write both in one line, such as warning = slack://A/B/C"
    return None


def _severity_without_equals_sign(line: Line) -> str | None:
    """Apprise would only say that the URL is invalid."""
    if line.tag is None and _SEVERITY_AT_START.match(line.urls[0]):
        return "has no = after its severity; write it as in warning = slack://A/B/C"
    return None


def _further_severity(line: Line) -> str | None:
    """The URL after it would become a part of its neighbour, and take its secret to the wrong receiver."""
    further_urls = [found["url"] for url in line.urls for found in _FURTHER_SEVERITY.finditer(url)]
    if any(load_plugin(url) is not None for url in further_urls):
        return "has a severity that is not at its start; give each severity its own line"
    return None


def _variable(line: Line) -> str | None:
    """The name of the variable would be sent in place of the secret."""
    if not any(_VARIABLE.search(url) for url in line.urls):
        return None
    return "seems to have a variable, which is not replaced; write its value or, if it is none, $ as %24 and { as %7B"


def _quotes(line: Line) -> str | None:
    """Apprise would only say that the URL is invalid. Within a valid one, quotes are a part of a value."""
    if any(_QUOTED_URL.search(url) and load_plugin(url) is None for url in line.urls):
        return "has a URL in quotes; remove them"
    return None


def _invalid_further_url(line: Line) -> str | None:
    """It is not known whether this is a mistyped URL, or a part of its neighbour."""
    if len(line.urls) == 1 or all(load_plugin(url) is not None for url in line.urls):
        return None
    return (
        "has a further URL that Apprise does not accept; check its scheme or, if it is a part of its neighbour, write"
        " the comma or semicolon before it as %2C or %3B"
    )


def _channel_in_comment(line: Line) -> str | None:
    """A further channel after a space would be a comment, and get no message."""
    url = line.urls[-1]
    plugin = load_plugin(url) if _CHANNEL.match(line.comment) else None
    if plugin is None:
        return None
    kinds = {name for name, token in plugin.template_tokens.items() if token.get("prefix") == "#"}
    # Groups, such as Pushover's, are rare and have a key or a number. So "#Anna" after a URL without one is a comment.
    if "#" not in url:
        kinds.discard("target_group")
    if not kinds:
        return None
    return (
        "has a comment that looks like a channel; if it is one, list the channels as in"
        f" {_example_with_channels(url, plugin)}; otherwise write a space after the #"
    )


def _separator_at_end(line: Line) -> str | None:
    """It may be the last character of a secret."""
    if line.ending:
        return "ends with a comma or semicolon, which is ignored; remove it, or write it as %2C or %3B"
    return None


def _link_after_comma(line: Line) -> str | None:
    """It may be meant as a further receiver."""
    queries = [url.partition("?")[2] for url in line.urls]
    if any(_FURTHER_LINK.search(query) for query in queries):
        return "has a link after a comma, which is sent as part of a parameter; if it is one, write %2C"
    return None


_Check = Callable[[Line], str | None]
_ERRORS: Sequence[_Check] = (
    _unknown_tag,
    _secret_in_name,
    _severity_in_name,
    _unusable_name,
    _name_without_url,
    _misplaced_name,
    _severity_without_url,
    _severity_without_equals_sign,
    _further_severity,
    _variable,
    _quotes,
    _invalid_further_url,
    _channel_in_comment,
)
"""The first one that finds a mistake names it, so a cause comes before its effects."""
_WARNINGS: Sequence[_Check] = (_separator_at_end, _link_after_comma)


def _example_with_channels(url: str, plugin: Any) -> str:
    """Return how this URL can list two channels."""
    parameter = _channel_parameter(url, plugin)
    # Of a parameter that is repeated, Apprise keeps only the last value.
    if parameter:
        return f"{parameter}=#a,#b"
    if "?" in url:
        return "?to=#a,#b or, after another parameter, &to=#a,#b"
    # Mattermost would take a channel in the path for its token. And the path of a service's own webhook is fixed.
    is_native_url = url.lower().startswith(("http://", "https://"))
    has_targets_in_path = not is_native_url and any("{targets}" in template for template in plugin.templates)
    return "/#a/#b or ?to=#a,#b" if has_targets_in_path else "?to=#a,#b"


def _channel_parameter(url: str, plugin: Any) -> str | None:
    """Return the name of the parameter with which a URL already lists channels; ``None`` if it has none."""
    present = parameter_names(url)
    for name in _CHANNEL_PARAMETERS:
        # Slack ignores ``channel``, and for PushPlus it is the way of delivery.
        lists_channels = plugin.template_args.get(name, {}).get("alias_of") == "targets"
        if name in present and lists_channels:
            return name
    return None
