"""The daemon does not start with a library that has lost a name which it needs."""

import os
import subprocess
import sys
from pathlib import Path
from unittest.mock import patch

from apprise import URLBase
from apprise.plugins import jira
from autobahn.twisted.websocket import WebSocketServerProtocol
from autobahn.websocket.compress import PerMessageDeflate
from autobahn.websocket.protocol import PreparedMessage, WebSocketProtocol
from twisted.internet.defer import DeferredLock, DeferredQueue, DeferredSemaphore
from twisted.internet.task import LoopingCall
from twisted.trial.unittest import SynchronousTestCase
from twisted.web import server

from vizd.diagnosis.notify.receivers import Receiver
from vizd.util.private_names import require_server_names

JIRA = "jira://key/"


class PrivateNamesTests(SynchronousTestCase):
    def remove(self, owner: object, name: str) -> None:
        self.addCleanup(setattr, owner, name, getattr(owner, name))
        delattr(owner, name)

    def test_a_hook_of_a_limit_is_required_although_it_has_no_underscore(self) -> None:
        self.remove(WebSocketProtocol, "onFrameBegin")
        error = self.assertRaises(ValueError, require_server_names)
        self.assertRegex(str(error), "autobahn has no .*onFrameBegin.* constraints.txt")

    def test_a_class_that_is_gone_is_named(self) -> None:
        self.remove(server, "Request")
        error = self.assertRaises(ValueError, require_server_names)
        self.assertRegex(str(error), "twisted has no twisted.web.server.Request; .* constraints.txt")

    def test_an_attribute_of_an_instance_is_required(self) -> None:
        require_server_names()
        self.patch(PerMessageDeflate, "__init__", lambda *arguments, **named: None)
        error = self.assertRaises(ValueError, require_server_names)
        self.assertIn("has no PerMessageDeflate._decompressor;", str(error))

    def test_the_bytes_of_a_prepared_message_are_required(self) -> None:
        self.patch(PreparedMessage, "__init__", lambda *arguments, **named: None)
        error = self.assertRaises(ValueError, require_server_names)
        self.assertIn("autobahn has no PreparedMessage.payloadHybi;", str(error))

    def test_the_headers_and_the_close_frame_of_a_connection_are_required(self) -> None:
        receive = WebSocketServerProtocol.dataReceived
        for name in ("http_headers", "localCloseCode", "localCloseReason"):

            def receive_and_lose_name(protocol: WebSocketServerProtocol, data: bytes, name: str = name) -> None:
                receive(protocol, data)
                delattr(protocol, name)

            with patch.object(WebSocketServerProtocol, "dataReceived", receive_and_lose_name):
                error = self.assertRaises(ValueError, require_server_names)
            self.assertIn(f"autobahn has no WebSocketServerProtocol.{name};", str(error))

    def test_the_start_time_of_a_looping_call_is_required(self) -> None:
        self.remove(LoopingCall, "starttime")
        error = self.assertRaises(ValueError, require_server_names)
        self.assertIn("twisted has no LoopingCall.starttime;", str(error))

    def test_the_waiters_of_semaphores_locks_and_queues_are_required(self) -> None:
        for queue_class in (DeferredSemaphore, DeferredLock, DeferredQueue):
            patched = self.patch(queue_class, "__init__", lambda *arguments: None)
            error = self.assertRaises(ValueError, require_server_names)
            patched.restore()
            self.assertIn(f"twisted has no {queue_class.__name__}.waiting;", str(error))

    def test_only_a_plugin_in_use_matters(self) -> None:
        self.remove(jira, "JIRA_API_LOOKUP")
        self.assertTrue(Receiver("pagerduty://key@key", 1, "").is_pager)
        error = self.assertRaises(ValueError, Receiver, JIRA, 1, "")
        self.assertIn("apprise has no apprise.plugins.jira.JIRA_API_LOOKUP;", str(error))

    def test_the_throttle_of_a_plugin_is_required(self) -> None:
        self.remove(URLBase, "throttle")
        error = self.assertRaises(ValueError, Receiver, JIRA, 1, "")
        self.assertIn("apprise has no NotifyJira.throttle;", str(error))

    def test_the_start_is_refused(self) -> None:
        receivers = Path(self.mktemp())
        receivers.write_text(JIRA)
        lost_names = {"twisted.web.server": "Request._handleStar", "apprise.plugins.jira": "JIRA_API_LOOKUP"}
        for module, name in lost_names.items():
            script = f"import {module}, vizd.command; del {module}.{name}; vizd.command.main()"
            command = [sys.executable, "-c", script, "--check", "--demo", f"--notify-file={receivers}"]
            ran = subprocess.run(command, env={"PATH": os.defpath}, capture_output=True, text=True, timeout=60)
            self.assertEqual(ran.returncode, 1)
            self.assertRegex(ran.stderr, f"has no .*{name}; .* constraints.txt")
