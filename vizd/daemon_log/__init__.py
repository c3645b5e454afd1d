"""The daemon's own log lines: formats, levels, rate limits and outputs. (The log of windows is ``vizd.eventlog``.)"""
