"""The daemon does not start with a library that has lost a name which it uses."""

import os
import subprocess
import sys
from pathlib import Path

from autobahn.websocket.protocol import WebSocketProtocol
from twisted.trial.unittest import SynchronousTestCase

from vizd.util.private_names import require_class, require_server_names


class PrivateNamesTests(SynchronousTestCase):
    def test_a_missing_class_or_name_is_reported_with_its_library(self) -> None:
        for path, name in (("twisted.web.gone.Request", "_encoder"), ("twisted.web.server.Request", "_gone")):
            error = self.assertRaises(SystemExit, require_class, path, [name])
            self.assertRegex(str(error), "^vizd: the installed twisted has no .*gone.* constraints.txt")

    def test_a_hook_of_a_limit_is_required_although_it_has_no_underscore(self) -> None:
        hook = WebSocketProtocol.onFrameBegin
        del WebSocketProtocol.onFrameBegin
        self.addCleanup(setattr, WebSocketProtocol, "onFrameBegin", hook)
        error = self.assertRaises(SystemExit, require_server_names)
        self.assertRegex(str(error), "autobahn has no .*onFrameBegin")

    def test_the_start_is_refused(self) -> None:
        receivers = Path(self.mktemp())
        receivers.write_text("json://h.invalid/")
        for module, name in (("twisted.web.server", "Request._handleStar"), ("apprise.plugins.jira", "NotifyJira")):
            script = f"import {module}, vizd.command; del {module}.{name}; vizd.command.main()"
            command = [sys.executable, "-c", script, "--port=0", "--grpc-port=0", f"--notify-file={receivers}"]
            ran = subprocess.run(command, env={"PATH": os.defpath}, capture_output=True, text=True, timeout=60)
            self.assertEqual(ran.returncode, 1)
            self.assertRegex(ran.stderr, f"has no {module}.{name}; .* constraints.txt")
