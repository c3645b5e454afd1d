"""A file of ``--notify-file`` that the daemon reads again while it runs."""

from pathlib import Path

from twisted.logger import Logger

from vizd.access.reloader import Reloadable
from vizd.diagnosis.notify.receivers_file import parse_receivers, read_content, read_receivers

__all__ = ["ReceiversFile"]

_logger = Logger("vizd.notify")


class ReceiversFile(Reloadable):
    """The last good receivers of one file.

    :ivar receivers: the thread of ``reload`` replaces this list and never changes it, so any thread can read it.
    :ivar option: names the file without its path.
    """

    # Two reads must be equal, so that a file counts only when it is written completely.
    RELOAD_INTERVAL_S = 1.0

    def __init__(self, path: Path, cluster_name: str, file_number: int) -> None:
        """The arguments and the errors are those of ``read_receivers``."""
        super().__init__(path)
        self.option = f"--notify-file (file {file_number})" if file_number else "--notify-file"
        self._cluster_name = cluster_name
        self._file_number = file_number
        self._first_stamp = self._known_stamp()
        self._last_read = self._read()
        """The content, or why it could not be read."""
        self._judged = self._last_read
        """The last one of these that was read twice."""
        self.receivers = read_receivers(path, cluster_name, file_number)
        self._problem: str | None = None

    def problem(self) -> str | None:
        return self._problem

    def reload(self) -> None:
        earlier, self._last_read = self._last_read, self._read()
        if self._last_read != earlier or self._last_read == self._judged:
            return
        # A daemon that has dropped its privileges may be unable to read the file. That is no problem until it changes.
        if isinstance(self._last_read, str) and self._known_stamp() == self._first_stamp:
            return
        self._judged = self._last_read
        if isinstance(self._judged, str):
            self._reject(self._judged)
        else:
            self._use(self._judged)

    def _known_stamp(self) -> tuple[int, ...] | None:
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
        self._problem = f"is rejected, and the previous receivers stay: {reason}"
        _logger.warn("{path} {problem}", path=self.path, problem=self._problem)
