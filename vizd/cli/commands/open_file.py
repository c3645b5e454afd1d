"""The implementation of ``open``: it serves an incident file with the page and the HTTP API of a daemon.

It has its own module because it loads Twisted and the code of the daemon, which is slow.
"""

import sys
import threading
import webbrowser

import click

from vizd.cli.output import Output
from vizd.cli.running import exit_with_error
from vizd.cli.text import file_name_text, quantity_text
from vizd.client.timestamps import time_text
from vizd.daemon.file_server import run_server
from vizd.daemon.loaded_file import LoadedFile, load_path
from vizd.incident_file.chunks import NotAnIncident

__all__ = ["serve_file"]

_NOTICE_AFTER_S = 5
"""If loading takes longer, a terminal gets ``_NOTICE``, so that the command does not seem to hang."""
_NOTICE = "still loading; a file that is incomplete, or of an earlier version, takes about a minute per million events"


def _load_or_exit(output: Output, name: str) -> LoadedFile:
    """Load an incident file, and warn if it is damaged or lacks verdicts. Exit if it cannot be loaded."""
    notice = threading.Timer(_NOTICE_AFTER_S, click.echo, args=[_NOTICE], kwargs={"err": True})
    if sys.stderr.isatty():
        notice.start()
    try:
        loaded = load_path(name)
    except OSError as error:
        exit_with_error(f"{file_name_text(name)} cannot be read: {error.strerror or error}")
    except NotAnIncident as error:
        exit_with_error(f"{file_name_text(name)}: {error}")
    finally:
        notice.cancel()
    for damage in loaded.info.damage:
        output.print_warning(f"{file_name_text(name)}: {damage}")
    if not loaded.info.exact:
        text = "the file has no verdicts of its daemon; those shown are inferred from its events, and can differ"
        output.print_warning(text)
    return loaded


def serve_file(output: Output, name: str, port: int, *, opens_browser: bool) -> None:
    """Serve a file until SIGINT or SIGTERM. Exit if it cannot be loaded, or the port cannot be used.

    :param name: the file to serve; ``-`` is standard input.
    :param port: the port on 127.0.0.1; 0 selects a free one.
    :param opens_browser: whether to show the page in the user's browser.
    """
    loaded = _load_or_exit(output, name)
    info = loaded.info
    event_count = loaded.log.head.total_events - loaded.log.oldest.total_events
    incident_count = len(loaded.folds.incidents.between(from_ms=None, to_ms=None))

    def announce(url: str) -> None:
        """Print the URL and the content of the file, and open the browser. Called as soon as the server listens."""
        if output.is_json:
            output.print_json({"url": url, "events": event_count, "incidents": incident_count} | info.fields())
        else:
            click.echo(url)
        output.print_message(
            f"{quantity_text(event_count, 'event')} and {quantity_text(incident_count, 'incident')} "
            f"from {time_text(info.from_ms)} to {time_text(info.to_ms)}; Ctrl-C ends"
        )
        if opens_browser:
            # This needs a thread: with a text browser such as Lynx, the call returns only when the user quits it.
            threading.Thread(target=_open_browser, args=(output, url), daemon=True).start()

    try:
        run_server(loaded, port, announce)
    except OSError as error:
        exit_with_error(str(error))


def _open_browser(output: Output, url: str) -> None:
    if not webbrowser.open(url):
        output.print_message("no browser could be started: open the URL yourself")
