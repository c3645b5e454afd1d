"""The type of the options that name a file with a token, a certificate or a key.

A command reads such a file for each request and each connection, so that it can be replaced. A pipe, as in
``--token-file <(pass vizd)``, gives its content only once.
"""

from functools import cache
from pathlib import Path
from typing import Any

import click

__all__ = ["CREDENTIAL_FILE"]


@cache
def _read_once(path: Path) -> bytes:
    return path.read_bytes()


class _Pipe(Path):
    """A path whose content is kept after the first read, also for other options with the same path."""

    def read_bytes(self) -> bytes:
        return _read_once(Path(self))


class _CredentialFile(click.Path):
    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        path = Path(super().convert(value, param, ctx))  # type: ignore[arg-type]
        # A file that does not exist yet can appear while a command waits for it.
        is_pipe = path.is_fifo() or path.is_char_device()
        return _Pipe(path) if is_pipe else path


CREDENTIAL_FILE = _CredentialFile(dir_okay=False)
