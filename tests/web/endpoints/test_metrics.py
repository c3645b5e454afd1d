"""Tests of ``vizd.web.endpoints.monitoring``."""

import gzip

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.web.memory_http import Answer, Browser
from tests.support.web.parts import some_parts
from vizd.web.admission import Admission
from vizd.web.endpoints.monitoring import MetricsEndpoint
from vizd.web.site import Root, with_gzip

BODY = b"# HELP a A metric.\n# TYPE a gauge\na 1.0\n" * 100


class MetricsEndpointTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.accepted: list[bool] = []
        self.clock = Clock()
        admission = Admission()
        self.root = Root(admission)
        self.root.add_endpoint("/metrics", with_gzip(MetricsEndpoint(some_parts(admission, metrics=self.answer))))

    def answer(self, is_openmetrics: bool) -> tuple[str, bytes]:
        self.accepted.append(is_openmetrics)
        return "text/plain; version=0.0.4", BODY

    def get(self, method: str = "GET", **headers: str) -> Answer:
        browser = Browser(self.root, self.clock)
        browser.ask("/metrics", method, **headers)
        return browser.heard(to_head=method == "HEAD")

    def test_the_accept_header_selects_the_format(self) -> None:
        answer = self.get(Accept="application/openmetrics-text")
        self.assertEqual((answer.status, answer.body), (200, BODY))
        self.assertEqual(answer.headers["content-type"], "text/plain; version=0.0.4")
        self.assertEqual(answer.headers["cache-control"], "no-store")
        self.get()
        self.assertEqual(self.accepted, [True, False])

    def test_the_weights_of_the_accept_header_count(self) -> None:
        for accept, is_openmetrics in (
            ("OM;q=0,text/plain", False),
            ("OM;q=0", False),
            ("OM;q=0.3,text/plain;q=0.4", False),
            ("OM;q=0.3,*/*", False),
            ("OM;q=0.3,text/plain;q=0.2,*/*", True),
            ("text/plain,OM", True),
            ("OM" + ",a/b" * 1_000, True),
            ("a/b," * 1_000 + "OM", False),
            ("OM;version=1.0.0;q=0.5,text/plain;version=0.0.4;q=0.4,OM;version=0.0.1;q=0.3,*/*;q=0.1", True),
        ):
            self.get(Accept=accept.replace("OM", "application/openmetrics-text"))
            self.assertIs(self.accepted.pop(), is_openmetrics, accept)

    def test_the_answer_is_compressed_on_request(self) -> None:
        answer = self.get(**{"Accept-Encoding": "gzip"})
        self.assertEqual(answer.headers["content-encoding"], "gzip")
        self.assertLess(len(answer.body), len(BODY) // 4)
        self.assertEqual(gzip.decompress(answer.body), BODY)

    def test_a_head_has_no_body(self) -> None:
        answer = self.get("HEAD")
        self.assertEqual((answer.status, answer.headers["content-length"], answer.rest), (200, str(len(BODY)), b""))

    def test_the_host_and_the_method_are_checked(self) -> None:
        self.assertEqual(self.get(Host="evil.example").status, 403)
        self.assertEqual(self.get("POST").status, 405)
        self.assertEqual(self.accepted, [])
