"""Browsers, and data for the page."""
