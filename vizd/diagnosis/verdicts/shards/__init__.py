"""The evidence about shards, and their verdicts. Start reading at ``shards``."""
