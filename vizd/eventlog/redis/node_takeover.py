"""Assign nodes to this daemon: those that connect to it, and those of a daemon that has died."""

from collections.abc import Callable, Iterable
from typing import Any

from twisted.internet.defer import Deferred

from vizd.eventlog.redis.claims import Claim, Claims
from vizd.eventlog.redis.connection import Connection, RedisError
from vizd.eventlog.redis.node_owners import NodeOwners
from vizd.eventlog.redis.scripts import ADOPT, CLAIM, LOG, NODES
from vizd.eventlog.window import Publisher, Window

__all__ = ["NodeTakeover"]


class NodeTakeover:
    """Claims nodes for this daemon.

    :ivar claims: the nodes of this daemon.
    :ivar owners: the daemons of all nodes.
    """

    def __init__(
        self,
        epoch: bytes,
        origin: str,
        now_s: float,
        connection: Callable[[], Connection],
        wait_for_seq: Callable[[int], Deferred[None]],
    ) -> None:
        """
        :param now_s: the time of a monotonic clock.
        :param connection: returns the connection for commands; raises ``RedisError`` if there is none.
        :param wait_for_seq: returns a deferred that fires when the log has reached a seq.
        """
        self._epoch_and_origin = epoch.hex(), origin
        self._connection = connection
        self._wait_for_seq = wait_for_seq
        self.claims = Claims(origin)
        self.owners = NodeOwners(now_s)

    def fold(self, window: Window, now_s: float) -> None:
        """Process the next window of the log, which was read at ``now_s``."""
        self.owners.fold(window, now_s)
        self.claims.process_window(window)

    async def claim(self, node: int) -> None:
        """Assign the node to this daemon. Return when the log has all windows that other daemons have appended for the
        node.

        :raises RedisError: Redis is unavailable.
        """
        word, *claimed = await self._run_script(CLAIM, node)
        if word != b"ok":
            raise RedisError("there is another log in Redis")
        token, seq = map(int, claimed)
        self.claims.add_claim(node, Claim(token, seq))
        await self._wait_for_seq(seq)

    async def adopt_orphans(self) -> list[Publisher]:
        """Take over the nodes of silent daemons. Return them, so that the caller marks them as disconnected.

        :raises RedisError: Redis is unavailable.
        """
        orphans = {
            publisher: origin
            for publisher, origin in self.owners.orphaned_publishers().items()
            if publisher.node not in self.claims
        }
        if not orphans:
            return []
        asked: list[str | int] = []
        for publisher, origin in orphans.items():
            asked += publisher.node, origin
        word, *adopted = await self._run_script(ADOPT, *asked)
        if word != b"ok":
            return []
        seq, *rest = map(int, adopted)
        given = dict(zip(rest[::2], rest[1::2], strict=True))
        for node, token in given.items():
            self.claims.add_claim(node, Claim(token, seq))
        await self._wait_for_seq(seq)
        return [publisher for publisher in orphans if publisher.node in given]

    async def read_owners(self, publishers: Iterable[Publisher]) -> None:
        """Ask Redis for the daemons of publishers that the log does not contain any more.

        :raises RedisError: Redis is unavailable.
        """
        unknown = [publisher for publisher in publishers if publisher.node not in self.owners]
        if unknown:
            held = await self._connection().call("HMGET", NODES, *(publisher.node for publisher in unknown))
            for publisher, text in zip(unknown, held, strict=True):
                self.owners.add_owner(publisher, (text or b":").decode().partition(":")[2])

    async def _run_script(self, script: str, *words: str | int) -> Any:
        return await self._connection().run_script(script, [LOG, NODES], [*self._epoch_and_origin, *words])
