"""The state: the newest event of each key."""
