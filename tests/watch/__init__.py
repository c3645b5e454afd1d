"""Tests of ``vizd.watch``."""

import os

os.environ.setdefault("GRPC_VERBOSITY", "ERROR")  # gRPC logs each connection that a stopped server ends.
