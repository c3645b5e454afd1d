"""Tests of ``vizd.config.start_checks``."""

import os
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric import rsa
from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority
from vizd.config.reading import read_config
from vizd.config.start_checks import directory_warnings, start_problem


class StartTests(SynchronousTestCase):
    def test_a_key_that_openssl_refuses_is_a_problem(self) -> None:
        short_key = rsa.generate_private_key(public_exponent=65_537, key_size=1_024)
        cert, key = Authority(Path(self.mktemp())).signed("localhost", key=short_key)
        for use in ("tls", "redis"):
            config = read_config({f"{use}-cert": str(cert), f"{use}-key": str(key), "redis-url": "rediss://h"}, {})
            self.assertIn("at least 2048 bits", start_problem(config))

    def test_a_data_directory_may_be_missing_but_not_below_a_file(self) -> None:
        parent = Path(self.mktemp())
        config = read_config({"data-dir": str(parent / "data")}, {})
        self.assertIsNone(start_problem(config))
        parent.touch()
        self.assertIn("is no directory", start_problem(config))

    def test_an_archive_below_a_file_is_a_problem_unless_it_is_turned_off(self) -> None:
        options = {"incident-dir": f"{__file__}/archive"}
        self.assertRegex(start_problem(read_config(options, {})), "^--incident-dir: .* is no directory")
        self.assertIsNone(start_problem(read_config(options | {"keep-incidents-days": "0"}, {})))

    def test_a_directory_that_this_user_cannot_write_causes_a_warning(self) -> None:
        config = read_config({"incident-dir": self.mktemp()}, {})
        # Root can write to every directory.
        self.patch(os, "access", lambda *_: False)
        [warning] = directory_warnings(config)
        self.assertIn("--incident-dir: this user cannot create files", warning)
