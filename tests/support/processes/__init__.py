"""Real programs for tests: the daemon, its commands, Redis and reverse proxies."""
