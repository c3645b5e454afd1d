"""The configuration of the daemon: options, environment variables, tokens and certificates."""
