"""Simulated clusters, and a daemon that watches them in simulated time."""
