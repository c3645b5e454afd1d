"""The evidence about nodes, and their verdicts. Start reading at ``members``."""
