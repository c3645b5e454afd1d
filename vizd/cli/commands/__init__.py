"""The commands of ``vizctl``. The docstring of each command's function is its help.

``vizctl`` imports all commands at each start. gRPC, Twisted and Apprise are slow to load, so a command that needs
one of them imports it only when it runs.
"""
