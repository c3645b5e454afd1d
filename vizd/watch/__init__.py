"""Watches NoriKV nodes that publish nothing, on their own ports, and publishes what it sees."""
