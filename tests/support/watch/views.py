"""Views of a watched node, for tests without a server."""

from vizd.watch.answers import View


def view_of(epoch: int = 100, shards: dict[int, bool] | None = None, **peers: str) -> View:
    """Return a view of the node ``db-1``, with the state of each peer. By default it follows in shard 0."""
    if shards is None:
        shards = {0: False}
    return View("db-1", epoch, peers, shards)
