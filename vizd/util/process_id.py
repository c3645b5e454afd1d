"""Tells the process of a daemon from all others, also from those on other machines with the same ports."""

import secrets

__all__ = ["PROCESS_ID", "health_name_of"]

PROCESS_ID = secrets.token_hex(16)
"""``/api/stats`` has it."""


def health_name_of(process_id: str) -> str:
    """Return the name of the gRPC service that only the health checks of this process know."""
    return f"norikv.viz.process.{process_id}"
