"""Tokens that a daemon accepts in its files."""

from pathlib import Path


def token_named(name: str) -> str:
    """Return a token that is long and random enough, and the same for each call with this name."""
    return f"{name}-7Kq2ZxR9mLc4TwhB1yN0pS"


def both_ports(path: Path) -> tuple[str, ...]:
    """Return the options of a daemon that uses one token file for viewers and for nodes."""
    return "--token-file", str(path.absolute()), "--publish-token-file", str(path.absolute())
