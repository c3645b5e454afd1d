"""Tests that the names of version 0.1.0 mean the same as the names that replace them."""

import asyncio
from pkgutil import resolve_name

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.protobuf import fsyncs
from tests.support.processes.daemon import Daemon
from vizd.client.connected_nodes import conflict_message, request_node
from vizd.client.errors import DaemonError
from vizd.client.subscriber import Subscriber

NEW_NAMES = {
    "connected_nodes:NotListed": "connected_nodes:ListingNotOffered",
    "connected_nodes:request_forget": "operator_requests:request_forget",
    "filter_lists:filter_list": "subscription:filter_list",
    "newest_transitions:NewestTransitions.note": "newest_transitions:NewestTransitions.add",
    "outbox:MAX_EVENT_BYTES": "newest_transitions:MAX_EVENT_BYTES",
    "outbox:MAX_KEYS": "newest_transitions:MAX_KEYS",
    "outbox:NewestTransitions": "newest_transitions:NewestTransitions",
    "publisher:Reconnect": "reconnect:Reconnect",
    "stream:WindowClock": "window_clock:WindowClock",
    "tls_errors:find_tls_error": "errors:find_tls_error",
    "tls_errors:tls_error": "errors:tls_error",
}
"""The present name for each one that a release has exported, but not documented. ``tests/released/`` has the others."""


class OldNamesTests(SynchronousTestCase):
    def test_a_name_that_has_moved_is_also_in_its_old_place(self) -> None:
        for old, new in NEW_NAMES.items():
            self.assertIs(resolve_name(f"vizd.client.{old}"), resolve_name(f"vizd.client.{new}"), old)

    def test_a_conflict_message_ends_with_its_advice(self) -> None:
        message = conflict_message("db:9091", {1: "db-1"}, [1])
        self.assertRegex(message, "until it is restarted: use another daemon, or --force$")

    def test_request_node_describes_a_node_that_publishes(self) -> None:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        publisher = daemon.publisher(7, "db-7")
        self.addCleanup(publisher.close)
        publisher.send(fsyncs(1))
        publisher.wait_stored()
        target = f"127.0.0.1:{daemon.grpc_port}"
        described = asyncio.run(request_node(target, 7, "db-7", token=None, credentials=None, tls_name=None))
        self.assertEqual(described.node, 7)
        self.assertNotEqual(described.incarnation, 0)

    def test_may_pass_is_retryable(self) -> None:
        error = DaemonError("no answer", may_pass=True)
        self.assertEqual((error.retryable, error.may_pass), (True, True))
        error.may_pass = False
        self.assertEqual((error.retryable, error.may_pass), (False, False))

    def test_the_course_is_the_subscription(self) -> None:
        subscriber = Subscriber("http://127.0.0.1:9090")
        self.assertIs(subscriber.course, subscriber.subscription)
        subscriber.course.paused()
        self.assertTrue(subscriber.subscription.is_paused)
