"""Tests that the names of version 0.1.0 mean the same as the names that replace them."""

from twisted.trial.unittest import SynchronousTestCase

from vizd.client.errors import DaemonError
from vizd.client.subscriber import Subscriber


class OldNamesTests(SynchronousTestCase):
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
