"""Random input for the decoders, the HTTP port and the WebSocket of a daemon, with a seed and a time limit.

``VIZD_FUZZ_SECONDS`` is the duration of each test (default: 2), and ``VIZD_FUZZ_SEED`` the seed (default: 9).
"""
