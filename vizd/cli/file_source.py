"""An incident file in place of a daemon: loads it, and serves it to the command that runs.

It loads the code of the daemon, which is slow. So only a command that reads a file imports it.
"""

import sys
import tempfile
import threading
from contextlib import ExitStack
from functools import cached_property
from pathlib import Path

import click

from vizd.cli.output import Output
from vizd.cli.text import file_name_text
from vizd.daemon.loaded_file import LoadedFile, load_path
from vizd.incident_file.chunks import NotAnIncident

__all__ = ["ServedFile", "load_file"]

_NOTICE_AFTER_S = 5
"""If loading takes longer, a terminal gets ``_NOTICE``, so that the command does not seem to hang."""
_NOTICE = "still loading; a file that is incomplete, or of an earlier version, takes about a minute per million events"


def load_file(name: str) -> LoadedFile:
    """Load an incident file, and warn if it is damaged or lacks verdicts. ``-`` is standard input.

    :raises click.ClickException: it cannot be loaded.
    """
    subject = file_name_text(name)
    notice = threading.Timer(_NOTICE_AFTER_S, click.echo, args=[_NOTICE], kwargs={"err": True})
    if sys.stderr.isatty():
        notice.start()
    try:
        loaded = load_path(name)
    except OSError as error:
        raise click.ClickException(f"{subject} cannot be read: {error.strerror or error}") from None
    except NotAnIncident as error:
        raise click.ClickException(f"{subject}: {error}") from None
    finally:
        notice.cancel()
    output = Output(is_json=False)
    for damage in loaded.info.damage:
        output.print_warning(f"{subject}: {damage}")
    if not loaded.info.exact:
        output.print_warning(
            f"{subject} has no verdicts of its daemon; those shown are inferred from its events, and can differ"
        )
    return loaded


class ServedFile(ExitStack):
    """A loaded file. It is served from its first request until the ``with`` block ends.

    :ivar name: its path as typed.
    """

    def __init__(self, name: str) -> None:
        """:raises click.ClickException: the file cannot be loaded."""
        super().__init__()
        self.name = name
        self.loaded = load_file(name)

    @cached_property
    def address(self) -> tuple[str, Path]:
        """The URL for requests, and their Unix socket, in a folder that only this user can enter.

        :raises ValueError: the socket cannot be made.
        """
        # Imported here because it loads the whole server, which a conversion does not need.
        from vizd.daemon.file_server import SOCKET_URL, serving_in_thread

        try:
            folder = self.enter_context(tempfile.TemporaryDirectory(prefix="vizctl-"))
            socket_path = Path(folder, "http")
            self.enter_context(serving_in_thread(self.loaded, socket_path))
        except OSError as error:
            problem = f"--file needs a socket in a temporary folder: {error.strerror or error}"
            raise ValueError(f"{problem}; set TMPDIR to a writable folder with a short path") from None
        return SOCKET_URL, socket_path
