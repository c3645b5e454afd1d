"""Tests of norikv-vizd. The folders mirror those of ``vizd``."""

import gc

from hypothesis import settings

from tests.search import examples

settings.register_profile("norikv-vizd", examples(25))
settings.load_profile("norikv-vizd")

# Many tests keep large numbers of parsed events. With the default of 700, the collector visits them again and again.
gc.set_threshold(50_000)
