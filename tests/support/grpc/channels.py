"""Closes the gRPC channels of tests."""

import threading

import grpc

__all__ = ["close_channel"]

PATIENCE_S = 5.0


def close_channel(channel: grpc.Channel) -> None:
    """Close ``channel``, and wait for at most ``PATIENCE_S``.

    gRPC's blocking client waits in ``close`` for its calls to end. On a busy machine it can miss the end of a call:
    three of three parallel runs never returned from it.
    """
    closing = threading.Thread(target=channel.close, daemon=True)
    closing.start()
    closing.join(PATIENCE_S)
