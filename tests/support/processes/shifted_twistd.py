"""``twistd`` on a machine whose wall clock is behind by the seconds in the first argument.

The lines of the log output keep the real time.
"""

import sys
import time

from twisted.scripts.twistd import run

if __name__ == "__main__":
    behind_ns, real_ns = int(sys.argv.pop(1)) * 10**9, time.time_ns
    time.time_ns = lambda: real_ns() - behind_ns
    run()
