"""Tests of ``vizd.actions``."""
