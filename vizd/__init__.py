"""norikv-vizd: a daemon that receives events from the nodes of a NoriKV cluster and sends them to dashboards.

The data passes the packages in this order: ``wire``, ``events``, ``ingest``, ``log``, ``state``, ``stream``, ``web``.
``docs/internals/architecture.md`` describes them.
"""

__version__ = "0.1.0"
