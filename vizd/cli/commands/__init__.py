"""The commands of ``vizctl``. The docstring of each command's function is its help.

``vizctl`` imports all commands at each start. So a command imports gRPC, Twisted or Apprise only when it runs: these
are slow to load.
"""
