"""Access control for both ports: tokens, certificates, rate limits, host names, and clients behind proxies."""
