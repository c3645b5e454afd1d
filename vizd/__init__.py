"""norikv-vizd: a live view into a running NoriKV cluster.

Events arrive in ``ingest`` and are stored in ``eventlog``. From the log, ``state``, ``verdicts``, ``insight`` and
``incidents`` compute what is true of the cluster. ``stream`` and ``web`` serve this to dashboards, and ``notify`` tells
operators. ``docs/internals/architecture.md`` describes the design.
"""

__version__ = "1.2.0"
