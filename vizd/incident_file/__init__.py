"""Incident files: the events of a time span, and the state before it. See ``docs/reference/incident-file.md``."""
