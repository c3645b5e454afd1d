"""Keeps each incident with its events, for longer than the log does."""
