"""Incidents: findings that belong together, described in plain English. Pure, without a clock or I/O."""
