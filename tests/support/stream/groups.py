"""Serves groups of clients without a reactor."""

from vizd.stream.groups import ClientGroups


def serve_groups(groups: ClientGroups, now_ms: float) -> None:
    """Send all available frames to all groups."""
    groups.wake()
    while groups.has_due_group:
        groups.serve_next_group(now_ms)
