"""Checks the guarantees for clients with a budget."""
