"""The stored data of each release, and a snapshot of the documented names. See ``CONTRIBUTING.md``."""
