"""Tests of norikv-vizd. The folders mirror those of ``vizd``."""

import os
import sys

os.environ["HYPOTHESIS_NO_PLUGINS"] = "1"  # No test needs one, and they would import Trio and pytest.

# Programs that tests start import this package too, and must run as usual.
if "twisted.scripts.trial" in sys.modules:
    from tests.support.runner import prepare_for_tests

    prepare_for_tests()
