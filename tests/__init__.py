"""Tests of norikv-vizd. The folders mirror those of ``vizd``."""

import os

os.environ["HYPOTHESIS_NO_PLUGINS"] = "1"  # No test needs one, and they would import Trio and pytest.
