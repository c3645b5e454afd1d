"""Tests of ``vizd.schema``."""
