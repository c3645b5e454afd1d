"""``python -m tests.parallel``. The processes that ``multiprocessing`` starts do not run a file of this name again."""

import sys

from tests.parallel import main

sys.exit(main(sys.argv[1:]))
