"""The parts from which ``vizd.service`` builds a daemon, and those that serve an incident file like one.

They connect the other packages to each other and to the process: its signals, its limits, its supervisor, and other
daemons that share its log.
"""
