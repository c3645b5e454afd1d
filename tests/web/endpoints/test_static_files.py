"""Tests of ``vizd.web.endpoints.static_files``."""

import base64
import gzip
import hashlib
import http.client
import json
import re
from contextlib import closing
from pathlib import Path
from urllib.parse import urljoin

from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.web.memory_http import Answer, Browser
from vizd.access.rate_limits import RateLimits
from vizd.web.admission import Admission
from vizd.web.endpoints.static_files import STATIC_FOLDER, page_files
from vizd.web.site import Root

INDEX = b"<!doctype html><title>NoriKV</title>" + b"<p>a page</p>" * 50
SCRIPT = "export const unit = 'µs'\n".encode()
MAX_SENT_BYTES = 125_000
"""Of the whole page, compressed."""


class FilesTests(SynchronousTestCase):
    """Files in a temporary folder."""

    def setUp(self) -> None:
        self.folder = Path(self.mktemp())
        self.write("index.html", INDEX)
        self.write("main.js", SCRIPT)
        self.write("draw/hatch.js", b"export {}\n")
        self.write("page.css", b"body { margin: 0 }\n")
        self.admission = Admission()
        self.browser = self.browse()

    def write(self, name: str, content: bytes) -> None:
        file = self.folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)

    def browse(self) -> Browser:
        root = Root(self.admission)
        for path, file in page_files(self.admission, self.folder).items():
            root.add_endpoint(path, file)
        return Browser(root)

    def test_the_index_is_at_the_root_and_each_file_under_static(self) -> None:
        for path, content, content_type in (
            ("/", INDEX, "text/html; charset=utf-8"),
            ("/static/main.js", SCRIPT, "text/javascript; charset=utf-8"),
            ("/static/draw/hatch.js", b"export {}\n", "text/javascript; charset=utf-8"),
            ("/static/page.css", b"body { margin: 0 }\n", "text/css; charset=utf-8"),
        ):
            answer = self.browser.get(path)
            self.assertEqual((answer.status, answer.body), (200, content), path)
            self.assertEqual(answer.headers["content-type"], content_type)

    def test_the_query_is_ignored(self) -> None:
        self.assertEqual(self.browser.get("/?at=1765000000000&node=3").body, INDEX)

    def test_other_paths_are_answered_with_404(self) -> None:
        self.write("later.js", b"")
        self.write("notes.txt", b"")
        (self.folder.parent / "secret.js").write_bytes(b"secret")
        for path in (
            "/index.html", "/static", "/static/", "/static/index.html", "/static/draw", "/main.js", "/static/notes.txt",
            "/static/later.js", "/static/../secret.js", "/static/%2e%2e/secret.js", "/static/..%2fsecret.js",
            "/static/draw/../main.js", "/static//main.js", "/static/main.js/", "/static/main.js%00",
        ):  # fmt: skip
            answer = self.browser.get(path)
            self.assertEqual((answer.status, answer.json["error"]["code"]), (404, "not_found"), path)
            self.assertRegex(answer.json["error"]["message"], " see /$")

    def test_a_file_of_an_unknown_type_is_not_part_of_the_page(self) -> None:
        self.write("main.js~", b"")
        self.write("README", b"")
        self.assertEqual(
            set(page_files(self.admission, self.folder)),
            {"/", "/static/main.js", "/static/draw/hatch.js", "/static/page.css"},
        )

    def test_files_are_compressed_on_request(self) -> None:
        packed = self.browser.get("/", Accept_Encoding="br, gzip;q=0.8")
        self.assertEqual(packed.headers["content-encoding"], "gzip")
        self.assertEqual(gzip.decompress(packed.body), INDEX)
        self.assertLess(len(packed.body), len(INDEX))
        self.assertIn("accept-encoding", packed.headers["vary"].lower())
        for taken in (
            {},
            {"Accept_Encoding": "br"},
            {"Accept_Encoding": "gzip;q=0"},
            {"Accept_Encoding": "gzip; q=0.0, *"},
        ):
            plain = self.browser.get("/", **taken)
            self.assertEqual(plain.body, INDEX)
            self.assertNotIn("content-encoding", plain.headers)

    def test_a_known_etag_is_answered_with_304_and_no_body(self) -> None:
        for encoding in ("identity", "gzip"):
            first = self.browser.get("/", Accept_Encoding=encoding)
            tag = first.headers["etag"]
            for known in (tag, f"W/{tag}", f'"other", {tag}', f'{tag},"other"', "*"):
                again = self.again(known, encoding)
                self.assertEqual((again.status, again.headers["etag"]), (304, tag), known)
                for name in ("cache-control", "content-security-policy", "vary"):
                    self.assertEqual(again.headers[name], first.headers[name])
                self.assertNotIn("transfer-encoding", again.headers)
                self.assertNotIn("content-length", again.headers)
            self.assertEqual(self.browser.get("/", Accept_Encoding=encoding, If_None_Match='"other"').status, 200)

    def again(self, known: str, encoding: str) -> Answer:
        self.browser.ask("/", If_None_Match=known, Accept_Encoding=encoding)
        return self.browser.heard(to_head=True)

    def test_an_etag_identifies_the_bytes_that_are_sent(self) -> None:
        plain, packed = (self.browser.get("/", Accept_Encoding=each).headers["etag"] for each in ("identity", "gzip"))
        self.assertNotEqual(plain, packed)
        self.assertRegex(plain, r'^"[0-9a-f]{32}"$')
        self.assertNotEqual(self.browser.get("/static/main.js").headers["etag"], plain)
        self.assertEqual(self.again(plain, "identity").status, 304)
        self.assertEqual(self.browse().get("/").headers["etag"], plain, "the same content after a restart")
        self.write("index.html", INDEX + b"!")
        self.assertNotEqual(self.browse().get("/").headers["etag"], plain)

    def test_files_are_revalidated_and_have_a_strict_security_policy(self) -> None:
        for path in ("/", "/static/main.js"):
            headers = self.browser.get(path).headers
            self.assertEqual(headers["cache-control"], "no-cache")
            self.assertEqual(headers["x-content-type-options"], "nosniff")
            self.assertEqual(headers["referrer-policy"], "no-referrer")
            policy = dict(each.strip().split(" ", 1) for each in headers["content-security-policy"].split(";"))
            self.assertEqual(
                policy,
                {
                    "default-src": "'none'", "script-src": "'self'", "style-src": "'self'", "connect-src": "'self'",
                    "img-src": "'self' data:", "base-uri": "'none'", "form-action": "'none'",
                    "frame-ancestors": "'none'",
                },
            )  # fmt: skip

    def test_head_has_the_headers_of_get_and_no_body(self) -> None:
        for encoding in ("identity", "gzip"):
            get = self.browser.get("/", Accept_Encoding=encoding)
            self.browser.ask("/", "HEAD", Accept_Encoding=encoding)
            head = self.browser.heard(to_head=True)
            self.assertEqual((head.status, head.body, head.rest), (200, b"", b""))
            for name in ("content-type", "content-length", "etag", "vary"):
                self.assertEqual(head.headers[name], get.headers[name])

    def test_a_post_is_405(self) -> None:
        self.browser.ask("/", "POST", body=b"x")
        self.assertEqual(self.browser.heard().status, 405)

    def test_a_host_that_is_not_allowed_is_refused(self) -> None:
        answer = self.browser.get("/", Host="evil.example")
        self.assertEqual((answer.status, answer.json["error"]["code"]), (403, "host"))
        self.assertEqual(answer.headers["cache-control"], "no-store")

    def test_requests_of_any_origin_are_answered_but_other_origins_cannot_read_the_answer(self) -> None:
        for origin in ("http://evil.example", "null"):
            answer = self.browser.get("/static/main.js", Origin=origin)
            self.assertEqual((answer.status, answer.body), (200, SCRIPT))
            self.assertNotIn("access-control-allow-origin", answer.headers)
            self.assertEqual(answer.headers["cross-origin-resource-policy"], "same-origin")

    def test_files_do_not_count_against_the_rate_limit(self) -> None:
        self.admission.request_rates = RateLimits(1, 1, lambda: 0.0)
        self.assertEqual({self.browser.get("/static/main.js").status for _ in range(20)}, {200})
        self.assertEqual([self.browser.get("/nowhere").status for _ in range(2)], [404, 429])

    def test_only_the_inline_scripts_of_a_file_are_allowed(self) -> None:
        self.write("index.html", b"<script>go()</script>")
        digest = base64.b64encode(hashlib.sha256(b"go()").digest()).decode()
        policy = self.browse().get("/").headers["content-security-policy"]
        self.assertIn(f"; script-src 'self' 'sha256-{digest}'; ", policy)


class BuiltInTests(SynchronousTestCase):
    """The built-in page."""

    def test_a_browser_needs_three_small_files(self) -> None:
        files = page_files(Admission())
        index = (STATIC_FOLDER / "index.html").read_text()
        named = re.findall(r'(?:src|href)="(static/[^"]+)"', index)
        self.assertEqual(named, ["static/main.min.css", "static/main.min.js"])
        root = Root(Admission())
        for path, file in files.items():
            root.add_endpoint(path, file)
        browser = Browser(root)
        sent = [len(browser.get(path, Accept_Encoding="gzip").body) for path in ("/", *(f"/{each}" for each in named))]
        self.assertLess(sum(sent), MAX_SENT_BYTES)

    def test_every_file_of_its_folder_is_served(self) -> None:
        files = {file for file in STATIC_FOLDER.rglob("*") if file.is_file()}
        files -= {STATIC_FOLDER / name for name in ("package.json", "tsconfig.json", "types.d.ts")}  # For tools.
        self.assertEqual(len(page_files(Admission())), len(files))

    def test_its_script_and_styles_contain_every_module_and_style_sheet(self) -> None:
        for suffix in (".js", ".css"):
            source_map = json.loads((STATIC_FOLDER / f"main.min{suffix}.map").read_text())
            sources = {file.relative_to(STATIC_FOLDER).as_posix() for file in STATIC_FOLDER.rglob(f"*{suffix}")}
            others = {f"main.min{suffix}", "main.css", "manual/manual.css"}  # main.css has only imports.
            self.assertEqual(set(source_map["sources"]), sources - others)

    def test_the_daemon_serves_the_page_and_all_files_that_it_names(self) -> None:
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        with closing(http.client.HTTPConnection("127.0.0.1", daemon.http_port, timeout=TIMEOUT_S)) as connection:

            def get(path: str, **headers: str) -> tuple[int, bytes]:
                connection.request("GET", path, headers=headers)
                response = connection.getresponse()
                return response.status, response.read()

            status, index = get("/")
            self.assertEqual((status, index), (200, (STATIC_FOLDER / "index.html").read_bytes()))
            named = re.findall(r'(?:src|href)="([^"#:]+)"', index.decode())
            self.assertTrue([each for each in named if each.endswith(".js")], named)
            for path in named:
                self.assertEqual(get(urljoin("/", path))[0], 200, path)
            # This client does not normalise paths.
            self.assertEqual(get("/static/../static_files.py")[0], 404)
            self.assertEqual(get("/static/%2e%2e/static_files.py")[0], 404)
        self.assertEqual(daemon.end(), 0)
