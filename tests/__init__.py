"""Tests of norikv-vizd. The folders mirror those of ``vizd``."""
