"""The old name of ``vizd.client.websocket_connection``, for programs that were written for version 0.1.0."""

from vizd.client.websocket_connection import CLOSE_WITHIN_S, MAX_MESSAGE_BYTES, MAX_WAITING_MESSAGES
from vizd.client.websocket_connection import close_text as end_of
from vizd.client.websocket_connection import handshake_error as not_connected

__all__ = ["CLOSE_WITHIN_S", "MAX_MESSAGE_BYTES", "MAX_WAITING_MESSAGES", "end_of", "not_connected"]
