"""Checks that every event reaches every client that requested it."""
