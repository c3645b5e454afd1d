"""What the stream needs from the diagnosis: *updates*, its messages about findings, incidents and the summary."""

from typing import Protocol

from vizd.stream.encoding import IEncoder
from vizd.stream.frames import Frame

__all__ = ["ClientUpdates", "UpdateSource"]


class ClientUpdates(Protocol):
    """The updates for one client."""

    def is_due(self) -> bool:
        """Return whether ``pull`` may have a message."""

    def pull(self) -> Frame | None:
        """Return the next message; ``None``: there is none."""


class UpdateSource(Protocol):
    """The updates for all clients."""

    def change_count(self) -> int:
        """Return a number that increases with each update."""

    def for_client(self, encoder: IEncoder, *, findings: bool, incidents: bool) -> ClientUpdates | None:
        """Return the updates that a client has requested; ``None``: none. The summary comes with the incidents."""
