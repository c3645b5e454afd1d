"""Tests of ``vizd.opener``."""
