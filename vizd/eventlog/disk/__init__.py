"""The log in a directory, in an SQLite database. It is kept when the daemon restarts.

Files and threads are used only here, not in the rest of the log.
"""
