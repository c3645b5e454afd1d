"""The append-only log of windows, from which all answers and messages are made. Each reader has its own position in it.

Start with ``window`` and ``marks`` for the data types and ``interfaces`` for what a log does. There are three
implementations: ``memory``, ``disk`` and ``redis``. They share ``base_log``, which compresses old windows into the
blocks of ``block`` and groups these into the segments of ``segment``.
"""
