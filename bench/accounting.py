"""``python -m bench.accounting --rate R``: check that this machine delivers R events a second to all clients.

It is ``python -m bench.invariants --steady`` with the daemon's default memory, and accepts the same options.
"""

import sys

from bench.invariants.__main__ import main

DEFAULTS = ("--steady", "--rate=5000", "--minutes=2", "--nodes=5", "--buffer-mb=512")

if __name__ == "__main__":
    sys.exit(main([*DEFAULTS, *sys.argv[1:]]))
