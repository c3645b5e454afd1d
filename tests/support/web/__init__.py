"""The HTTP port in the process of the test."""
