"""Tests of ``vizd.util.tls_client``. ``tests/eventlog/redis`` has those with a server."""

import os
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority
from vizd.util.tls_client import read_default_authorities


class MachineAuthorityTests(SynchronousTestCase):
    def test_each_directory_of_a_list_is_read(self) -> None:
        place = Path(self.mktemp()).absolute()
        authorities = [Authority(place / name, name) for name in ("first", "second")]
        for authority in authorities:
            authority.path.rename(authority.path.with_name("4042bcee.0"))
        directories = f"{place}/first:{place}/missing::{place}/second"
        self.patch(os, "environ", {"SSL_CERT_DIR": directories, "SSL_CERT_FILE": f"{place}/missing.pem"})
        found = {certificate.to_cryptography() for certificate in read_default_authorities()}
        self.assertEqual(found, {authority.certificate for authority in authorities})
