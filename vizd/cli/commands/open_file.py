"""The implementation of ``open``: it serves an incident file with the page and the HTTP API of a daemon.

It has its own module because it loads Twisted and the code of the daemon, which is slow.
"""

import threading
import webbrowser

import click

from vizd.cli.file_source import load_file
from vizd.cli.output import Output
from vizd.cli.running import exit_with_error
from vizd.cli.text import quantity_text
from vizd.client.timestamps import time_text
from vizd.daemon.file_server import run_server

__all__ = ["serve_file"]


def serve_file(output: Output, name: str, port: int, *, opens_browser: bool) -> None:
    """Serve a file until SIGINT or SIGTERM. Exit if it cannot be loaded, or the port cannot be used.

    :param name: the file to serve; ``-`` is standard input.
    :param port: the port on 127.0.0.1; 0 selects a free one.
    :param opens_browser: whether to show the page in the user's browser.
    """
    loaded = load_file(name)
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
