"""Tests with a bad network between the daemon and its publishers, dashboards and scripts."""
