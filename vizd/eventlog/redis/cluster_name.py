"""Keeps the daemons of two NoriKV clusters from sharing a Redis database, in which their nodes would be mixed."""

from contextlib import suppress

from vizd.eventlog.redis.connection import RedisConnection, RedisRefusal, UnsuitableDatabase
from vizd.eventlog.redis.scripts import CLUSTER_NAME

__all__ = ["claim_database"]


async def claim_database(connection: RedisConnection, cluster_name: str | None) -> None:
    """Store the name in the database if it has none yet. ``None`` stores nothing.

    :raises UnsuitableDatabase: it has another one.
    :raises RedisError: Redis does not answer, or refuses to read.
    """
    if cluster_name is not None:
        # A daemon also starts while Redis refuses writes. It then reconnects, and so tries again, until they succeed.
        with suppress(RedisRefusal):
            await connection.call("SET", CLUSTER_NAME, cluster_name.encode(), "NX")
    stored = await connection.call("GET", CLUSTER_NAME)
    stored_name = None if stored is None else stored.decode(errors="replace")
    if stored_name in (None, cluster_name):
        return
    owner = f"the database in {connection.address} belongs to the cluster {stored_name!r}"
    if cluster_name is None:
        raise UnsuitableDatabase(
            f"{owner}, but this daemon has no --cluster-name (VIZD_CLUSTER_NAME): if it serves that cluster, give it"
            " that name; otherwise give it its own database"
        )
    raise UnsuitableDatabase(
        f"{owner}, but --cluster-name is {cluster_name!r}: give each cluster its own database. To rename the cluster,"
        f" stop all its daemons, and run: redis-cli -u URL DEL '{CLUSTER_NAME}'"
    )
