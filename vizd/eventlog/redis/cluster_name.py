"""Keeps the daemons of two NoriKV clusters from sharing a Redis database, in which their nodes would be mixed."""

from contextlib import suppress

from vizd.eventlog.redis.connection import RedisConnection, RedisError, RedisRefusal
from vizd.eventlog.redis.scripts import CLUSTER_NAME

__all__ = ["OtherCluster", "claim_database"]


class OtherCluster(RedisError):
    """The database belongs to a cluster with another name."""


async def claim_database(connection: RedisConnection, cluster_name: str) -> None:
    """Store the name in the database if it has none yet.

    :raises OtherCluster: it has another one.
    :raises RedisError: Redis does not answer, or refuses to read.
    """
    # A daemon also starts while Redis refuses writes. It then reconnects, and so tries again, until Redis takes them.
    with suppress(RedisRefusal):
        await connection.call("SET", CLUSTER_NAME, cluster_name.encode(), "NX")
    stored = await connection.call("GET", CLUSTER_NAME)
    if stored is None or stored == cluster_name.encode():
        return
    raise OtherCluster(
        f"the database in {connection.address} belongs to the cluster {stored.decode(errors='replace')!r}, but"
        f" --cluster-name is {cluster_name!r}: give each cluster its own database. To rename the cluster, stop all its"
        f" daemons, and run: redis-cli -u URL DEL '{CLUSTER_NAME}'"
    )
