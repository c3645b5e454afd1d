"""Opens the shards of a NoriKV node, for ``vizctl open-shards``. NoriKV opens a shard only at its first request.

``keys`` finds a key of each shard, and ``node_port`` reads them.
"""
