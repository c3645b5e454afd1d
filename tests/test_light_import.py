"""Which modules a daemon without TLS does not load."""

import json
import subprocess
import sys

from twisted.trial.unittest import SynchronousTestCase

UNUSED = (
    "OpenSSL",
    "cryptography",
    "autobahn.wamp.auth",
    "autobahn.twisted.wamp",
    "vizd.sim",
    "txredisapi",
    "rich",
    "sqlite3",
)

_SCRIPT = """
import json, sys
from vizd.twistd_command import Options, makeService
options = Options()
options.parseOptions(["--port=0", "--grpc-port=0"])
makeService(options)
print(json.dumps(sorted(sys.modules)))
import OpenSSL, autobahn.twisted, twisted.internet.ssl  # They can still be imported.
"""


class LightImportTests(SynchronousTestCase):
    def test_a_daemon_without_tls_does_not_load_modules_that_it_does_not_use(self) -> None:
        done = subprocess.run([sys.executable, "-c", _SCRIPT], capture_output=True, text=True, timeout=60)
        self.assertEqual(done.returncode, 0, done.stderr)
        loaded = json.loads(done.stdout)
        self.assertIn("vizd.web.websocket", loaded)
        self.assertEqual([name for name in loaded for unused in UNUSED if name.startswith(unused)], [])
