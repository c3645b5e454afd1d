"""The append-only log of windows. Each reader has its own position in it."""
