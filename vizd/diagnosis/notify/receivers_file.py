"""Reads the URLs in the files of ``--notify-file``."""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from vizd.diagnosis.notify.attempt import watch_libraries
from vizd.diagnosis.notify.plugins import load_plugin
from vizd.diagnosis.notify.receivers import Receiver, parameter_names
from vizd.util.text_file import commented_lines, decode_text

__all__ = ["read_all_receivers", "read_receivers"]

MAX_RECEIVERS = 20
"""Each one needs a thread while a message is sent."""
_MAX_FILE_BYTES = 65_536
"""Ample for ``MAX_RECEIVERS`` URLs. A longer file was probably named by mistake."""
_BEFORE_NEXT_URL = re.compile(r"([,;][,;\s]*)(?=[\w+.-]*(?::/|//))")
"""Matches the separator before a URL, also if its scheme or its ``://`` is mistyped."""
_CHANNEL = re.compile(r"#\w")
"""Matches the start of a comment that may be meant as a channel."""
_CHANNEL_PARAMETERS = ("to", "channel", "channels")
"""The parameters with which a URL can list channels. Most services have only the first."""


def read_all_receivers(paths: Sequence[Path], cluster_name: str = "") -> list[Receiver]:
    """Do what ``read_receivers`` does for several files. A URL that is in more than one counts once."""
    receivers: dict[str, Receiver] = {}
    for number, path in enumerate(paths, 1):
        for receiver in read_receivers(path, cluster_name, file_number=number if len(paths) > 1 else 0):
            receivers.setdefault(receiver.key, receiver)
    return list(receivers.values())


def read_receivers(path: Path, cluster_name: str = "", file_number: int = 0) -> list[Receiver]:
    """Return the receivers of a file, with their plugins loaded. Empty lines and comments are skipped.

    This also takes over the logging of Apprise, which would show the URLs.

    :raises ValueError: the file can't be used. The text has no part of a URL.
    """
    watch_libraries()
    receivers: dict[str, Receiver] = {}
    for number, (line, comment) in enumerate(_read_lines(path), 1):
        if not line:
            continue
        urls, line_warnings = _parse_line(line, number)
        _check_comment(urls[-1], comment, number)
        for url in urls:
            receiver = Receiver(url, number, cluster_name, line_warnings, file_number)
            if receiver.key in receivers:
                raise ValueError(f"line {number} repeats line {receivers[receiver.key].line}; remove one of them")
            if len(receivers) == MAX_RECEIVERS:
                raise ValueError(f"it has more than {MAX_RECEIVERS} URLs; remove some")
            receivers[receiver.key] = receiver
    if not receivers:
        raise ValueError("it has no URL; write one in each line, such as ntfys://HOST/TOPIC")
    return list(receivers.values())


def _read_lines(path: Path) -> list[tuple[str, str]]:
    """Return the content and the comment of each line."""
    try:
        with path.open("rb") as file:
            content = file.read(_MAX_FILE_BYTES + 1)
    except (OSError, ValueError) as error:
        # A name with a zero byte raises ValueError, which has no ``strerror``.
        reason = getattr(error, "strerror", None) or "invalid name"
        raise ValueError(f"it can't be read ({reason}); use a file with one URL in each line") from None
    if len(content) > _MAX_FILE_BYTES:
        raise ValueError(f"it is over {_MAX_FILE_BYTES} bytes long; use a file with one URL in each line")
    return commented_lines(decode_text(content))


def _check_comment(url: str, comment: str, number: int) -> None:
    """Raise ``ValueError`` if the comment after a URL may be meant as a further channel of its service."""
    plugin = load_plugin(url) if _CHANNEL.match(comment) else None
    if plugin is None:
        return
    kinds = {name for name, token in plugin.template_tokens.items() if token.get("prefix") == "#"}
    # Groups, such as Pushover's, are rare and have a key or a number. So "#Anna" after a URL without one is a comment.
    if "#" not in url:
        kinds.discard("target_group")
    if kinds:
        raise ValueError(
            f"line {number} has a comment that looks like a channel; if it is one, list the channels as in"
            f" {_example_with_channels(url, plugin)}; otherwise write a space after the #"
        )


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


def _parse_line(line: str, number: int) -> tuple[list[str], list[str]]:
    """Return the URLs of a line, and a clause for each harmless mistake. As in Apprise, commas separate URLs.

    :raises ValueError: it has an invalid URL beside a valid one.
    """
    mistakes = []
    content = line.rstrip(",;")
    if content != line:
        mistakes.append("ends with a comma or semicolon, which is ignored; remove it, or write it as %2C or %3B")
    first, *rest = _BEFORE_NEXT_URL.split(content)
    parts = [first]
    for separator, part in zip(rest[::2], rest[1::2], strict=True):
        # A parameter can be a list of links.
        is_in_parameter = "?" in parts[-1] and part.lower().startswith(("http://", "https://"))
        if is_in_parameter and load_plugin(part) is None:
            parts[-1] += separator + part
            mistakes.append("has a link after a comma, which is sent as part of a parameter; if it is one, write %2C")
        else:
            parts.append(part)
    urls = [part for part in parts if load_plugin(part) is not None]
    if urls == parts:
        return urls, mistakes
    if not urls or load_plugin(content) is None:
        # ``Receiver`` accepts or refuses the line as a whole.
        return [content], mistakes
    # As a part of its neighbour, the invalid URL would take its secret to the wrong receiver.
    raise ValueError(
        f"line {number} has a further URL that Apprise does not accept; check its scheme or, if it is a part of its"
        " neighbour, write the comma or semicolon before it as %2C or %3B"
    )
