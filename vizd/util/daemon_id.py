"""Tells a daemon from those of other clusters, also from those on other machines with the same ports."""

import secrets

__all__ = ["health_name_of", "new_daemon_id"]


def new_daemon_id(shared_epoch: bytes | None = None) -> str:
    """Return the ``daemon_id`` of ``/api/stats``.

    :param shared_epoch: that of a log in Redis. Its daemons have one id, because a load balancer can lead the two ports
        to different ones. The epoch of another log would not do: a copy of its data directory has it too.
    """
    return secrets.token_hex(16) if shared_epoch is None else shared_epoch.hex()


def health_name_of(daemon_id: str) -> str:
    """Return the name of the gRPC service that only the health checks of the daemons with this id know."""
    return f"norikv.viz.daemon.{daemon_id}"
