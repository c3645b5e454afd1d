"""The client library for nodes and tools. ``docs/reference/client.md`` describes its public modules."""
