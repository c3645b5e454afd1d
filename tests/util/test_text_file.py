"""Tests of ``vizd.util.text_file``, and of the files that the daemon and its clients read with it."""

import codecs
import json
from collections.abc import Iterator
from pathlib import Path

from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority
from tests.support.processes.daemon import TIMEOUT_S, Daemon
from tests.support.search import given
from tests.support.tokens import token_named
from vizd.access.tokens import TokenFile
from vizd.client.address import Address
from vizd.client.credentials import first_token, tls_credentials
from vizd.client.publisher import Publisher
from vizd.config.reading import read_config
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.util.text_file import decode_text
from vizd.wire.vizd_pb2 import SWIM_KIND_ALIVE, SwimEvt, VizEvent

MARKS = {"utf-8": codecs.BOM_UTF8, "utf-16-le": codecs.BOM_UTF16_LE, "utf-16-be": codecs.BOM_UTF16_BE}


def saved(text: str) -> Iterator[bytes]:
    """Yield the content of a file as editors and shells save it, each time with Windows' line ends."""
    windows = text.replace("\n", "\r\n")
    yield windows.encode()
    for encoding, mark in MARKS.items():
        yield mark + windows.encode(encoding)
    yield from (windows.encode("utf-16-le"), windows.encode("utf-16-be"))


class TextFiles(SynchronousTestCase):
    def file(self, content: bytes) -> Path:
        path = Path(self.mktemp()).absolute()
        path.write_bytes(content)
        return path

    # No text file has null characters. After the mark of UTF-16, one would complete the mark of UTF-32.
    @given(st.text(st.characters(codec="utf-8", exclude_characters="\0")))
    def test_any_text_is_the_same_in_each_encoding(self, text: str) -> None:
        for encoding, mark in MARKS.items():
            self.assertEqual(decode_text(mark + text.encode(encoding)), text)

    @given(st.binary())
    def test_any_content_is_accepted(self, content: bytes) -> None:
        for mark in (b"", *MARKS.values()):
            self.assertIsInstance(decode_text(mark + content), str)

    def test_tokens_are_read_by_the_daemon_and_its_clients(self) -> None:
        one, two = token_named("one"), token_named("two")
        for content in (*saved(f"{one}\n{two}\n"), f"{one}\r{two}\r".encode()):
            path = self.file(content)
            tokens = TokenFile(path)
            for name in (one, two):
                self.assertTrue(tokens.accepts_header(f"Bearer {name}"), content)
            self.assertEqual(first_token(path), one)

    def test_thresholds_are_read_also_with_a_fraction_of_zero(self) -> None:
        for content in saved(json.dumps({"node-silent": {"after_s": 7.0}}, indent=2)):
            config = read_config({"insight-config": str(self.file(content))}, {})
            self.assertEqual(config.insight_config, Thresholds({"node-silent": {"after_s": 7}}))
            self.assertIs(type(config.insight_config.values_by_rule["node-silent"]["after_s"]), int)

    def test_clients_read_certificates_of_authorities(self) -> None:
        authority = Authority(Path(self.mktemp()).absolute())
        for content in saved(f"# Autorit\u00e9\n{authority.path.read_text()}"):
            ca = self.file(content)
            context = Address("https://localhost", ca=ca).tls()
            assert context is not None
            self.assertEqual(context.cert_store_stats()["x509_ca"], 1)
            tls_credentials(ca)

    def test_both_ports_use_certificates_and_keys_in_utf_16(self) -> None:
        authority = Authority(Path(self.mktemp()).absolute())
        files = [self.file([*saved(path.read_text())][2]) for path in authority.signed("localhost")]
        daemon = Daemon("--tls-cert", str(files[0]), "--tls-key", str(files[1]))
        self.addCleanup(daemon.kill)
        publisher = Publisher(f"localhost:{daemon.grpc_port}", 1, "one", credentials=tls_credentials(authority.path))
        publisher.start()
        publisher.emit(VizEvent(ts_ms=1, swim=SwimEvt(node=1, kind=SWIM_KIND_ALIVE)))
        self.assertTrue(publisher.close(TIMEOUT_S))
        self.assertEqual(daemon.end(), 0)
