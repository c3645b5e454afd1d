"""Measures a log that several daemons share in Redis."""
