"""The verdicts: whether each node is up, and whether each shard takes writes. Nothing else decides this."""
