"""The daemon as a process: its log, its limits, its supervisor, and other daemons that share the log."""
