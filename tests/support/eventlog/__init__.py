"""Logs for tests, and what every log must do."""
