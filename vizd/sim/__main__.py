"""``python -m vizd.sim`` runs ``vizctl simulate``."""

import sys

from vizd.cli.main import main

if __name__ == "__main__":
    sys.argv.insert(1, "simulate")
    main()
