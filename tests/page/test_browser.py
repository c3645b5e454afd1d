"""The browser that the tests of the page share."""

from selenium.common import WebDriverException
from twisted.trial.unittest import SynchronousTestCase

from tests.support.page.chromium import open_page


class BrowserTests(SynchronousTestCase):
    def test_a_tab_that_cannot_be_closed_does_not_affect_the_next_one(self) -> None:
        lost = open_page("about:blank")
        lost.driver.close()
        self.assertRaises(WebDriverException, lost.close)
        page = open_page("about:blank")
        self.addCleanup(page.close)
        self.assertEqual(page.run("return 1 + 1"), 2)
