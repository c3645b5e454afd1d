"""Options that are given more than once. ``--watch`` and ``--notify-file`` add up; of any other, the last one counts.

Up to release 1.0.0, the earlier values were never read. So an invalid one is a warning, and no error.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from vizd.config import parsers
from vizd.config.options import Config
from vizd.watch.address import parse_addresses

__all__ = ["with_repeated"]


def with_repeated(config: Config, given: Mapping[str, Sequence[str]]) -> Config:
    """Return a configuration that was read from the last values, with the earlier ones added or warned of.

    :param given: all texts of each option of the command line, in order.
    """
    warnings = []
    for name, texts in given.items():
        if len(texts) < 2:
            continue
        try:
            if name == "watch":
                config = replace(config, watch=parse_addresses(",".join(texts)))
            elif name == "notify-file":
                config = replace(config, earlier_notify_files=tuple(map(parsers.receivers_file, texts[:-1])))
            else:
                warnings.append(f"--{name} is given {len(texts)} times, and only the last one counts")
        except ValueError as error:
            warnings.append(f"only the last --{name} counts, because an earlier one is wrong: {error}")
    return replace(config, repetition_warnings=tuple(warnings))
