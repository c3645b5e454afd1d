"""A file of ``--notify-file`` that the daemon reads again while it runs."""

import os
from collections import deque
from pathlib import Path

from twisted.logger import Logger

from vizd.access.reloader import Reloadable, Stamp
from vizd.diagnosis.notify.receivers_file import parse_receivers, read_content, read_receivers
from vizd.diagnosis.notify.receivers_line import without_comment
from vizd.util.text_file import decode_text, split_lines

__all__ = ["ReceiversFile"]

_logger = Logger("vizd.notify")

_READS_WITH_SAME_URLS = 4
"""A file whose comments keep changing counts after so many reads. A change still applies within 5 s."""


class ReceiversFile(Reloadable):
    """The last good receivers of one file.

    :ivar receivers: the thread of ``reload`` replaces this list and never changes it, so any thread can read it.
    :ivar option: names the file without its path.
    """

    RELOAD_INTERVAL_S = 1.0

    def __init__(self, path: Path, cluster_name: str, file_number: int) -> None:
        """The arguments and the errors are those of ``read_receivers``."""
        super().__init__(path)
        self.option = f"--notify-file (file {file_number})" if file_number else "--notify-file"
        self._cluster_name = cluster_name
        self._file_number = file_number
        self._first_user = os.geteuid()
        self._first_stamp = self._known_stamp()
        self._is_followed = not path.is_fifo()
        """A pipe is read only once."""
        self._was_visible = False
        """A reload has got the status of the file."""
        self._was_hidden = False
        self._reads = deque([self._read() if self._is_followed else b""], maxlen=_READS_WITH_SAME_URLS)
        """The last contents, or why they could not be read."""
        self._judged = self._reads[-1]
        """The last one of these that was written completely."""
        self.receivers = read_receivers(path, cluster_name, file_number)
        self._problem: str | None = None

    def problem(self) -> str | None:
        return self._problem

    def reload(self) -> None:
        if not self._is_followed or self._is_hidden_since_start():
            return
        self._reads.append(self._read())
        newest = self._reads[-1]
        # A comment can explain a rejection, as when a URL has a "#".
        is_judged = newest == self._judged if self._problem else _urls_of(newest) == _urls_of(self._judged)
        if is_judged or not self._is_complete():
            return
        # A daemon that has dropped its privileges may be unable to read the file. That is no problem until it changes.
        if isinstance(newest, str) and self._known_stamp() == self._first_stamp:
            return
        self._judged = newest
        if isinstance(newest, str):
            self._reject(newest)
        else:
            self._use(newest)

    def _is_complete(self) -> bool:
        """Return whether the newest content is the same as a second before, or only its comments keep changing."""
        *earlier, newest = self._reads
        if newest == earlier[-1]:
            return True
        has_whole_lines = isinstance(newest, bytes) and decode_text(newest).endswith(("\n", "\r"))
        has_same_urls = all(_urls_of(read) == _urls_of(newest) for read in earlier)
        return has_whole_lines and has_same_urls

    def _is_hidden_since_start(self) -> bool:
        """Return whether ``--uid`` has always kept the daemon out of the file's directory. Log that once."""
        if self._was_visible or os.geteuid() == self._first_user:
            return False
        try:
            self.stamp()
        except PermissionError:
            if not self._was_hidden:
                _logger.info("{path} is hidden from the user of --uid, so a change needs a restart", path=self.path)
            self._was_hidden = True
            return True
        except OSError:
            # The read reports it.
            return False
        self._was_visible = True
        return False

    def _known_stamp(self) -> Stamp | None:
        try:
            return self.stamp()
        except OSError, ValueError:
            return None

    def _read(self) -> bytes | str:
        try:
            return read_content(self.path)
        except ValueError as error:
            return str(error)

    def _use(self, content: bytes) -> None:
        try:
            receivers = parse_receivers(content, self._cluster_name, self._file_number)
        except ValueError as error:
            self._reject(str(error))
            return
        previous = {receiver.key: receiver for receiver in self.receivers}
        for receiver in receivers:
            if receiver.key in previous:
                receiver.continue_from(previous[receiver.key])
        self.receivers = receivers
        self._problem = None
        _logger.info(
            "{path} has changed, and has {receivers}", path=self.path, receivers=", ".join(map(str, receivers))
        )
        for receiver in receivers:
            if receiver.warning:
                _logger.warn("{path}: {text}", path=self.path, text=receiver.warning)

    def _reject(self, reason: str) -> None:
        problem = f"is rejected, and the previous receivers stay: {reason}"
        if problem != self._problem:
            _logger.warn("{path} {problem}", path=self.path, problem=problem)
        self._problem = problem


def _urls_of(read: bytes | str) -> str:
    """Return the lines of a content without its comments, or why it could not be read."""
    if isinstance(read, str):
        return read
    return "\n".join(map(without_comment, split_lines(decode_text(read)))).rstrip()
