"""Tests of ``vizd.eventlog.redis``, with a real Redis server."""
