"""Tests of ``tests.support.search``: property tests have the same settings on every machine."""

from hypothesis import HealthCheck, settings
from twisted.trial.unittest import SynchronousTestCase

from tests.support.search import examples


class SettingsTests(SynchronousTestCase):
    def test_they_do_not_judge_the_speed_of_the_machine(self) -> None:
        for chosen in (settings.default, examples(3)):
            self.assertIsNone(chosen.deadline)
            self.assertEqual(list(chosen.suppress_health_check), [HealthCheck.too_slow])

    def test_they_do_not_depend_on_the_profile_that_hypothesis_has_loaded(self) -> None:
        self.addCleanup(settings.load_profile, "norikv-vizd")
        settings.load_profile("default")
        for_users = repr(examples(3))
        settings.load_profile("ci")
        self.assertEqual(repr(examples(3)), for_users)
