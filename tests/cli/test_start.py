"""Tests of ``vizd.cli.start``. They run the installed ``vizctl``, because a preloaded process has its imports."""

import subprocess
from pathlib import Path

from tests.support.processes.daemon import TIMEOUT_S
from tests.support.processes.vizctl import VIZCTL, VizctlCase, environment
from tests.support.programs import program
from vizd.wire.vizd_pb2 import VizEvent


class StartTests(VizctlCase):
    def run_installed(self, *arguments: str | bytes, **variables: str) -> subprocess.CompletedProcess[bytes]:
        command = [VIZCTL, "--url", self.url, *arguments]
        return subprocess.run(command, env=environment(**variables), capture_output=True, timeout=TIMEOUT_S, check=True)

    def loaded_by(self, *arguments: str) -> set[str]:
        lines = self.run_installed(*arguments, PYTHONPROFILEIMPORTTIME="1").stderr.decode().splitlines()
        return {line.rpartition("|")[2].strip() for line in lines}

    def latin_1_locale(self) -> dict[str, str]:
        """Create a locale with the encoding Latin-1, and return the variables that select it."""
        place = Path(self.mktemp()).absolute()
        place.mkdir()
        characters = "".join(f"<U{code:04X}> \\x{code:02x}\n" for code in range(256))
        (place / "charmap").write_text(f"<code_set_name> ISO-8859-1\nCHARMAP\n{characters}END CHARMAP\n")
        (place / "source").write_text("LC_CTYPE\nEND LC_CTYPE\n")
        # Its exit status is 1, because it warns of the categories that are missing.
        command = [program("localedef"), "--force", "-f", "./charmap", "-i", "./source", "./latin"]
        subprocess.run(command, cwd=place, capture_output=True, timeout=TIMEOUT_S, check=False)
        return {"LOCPATH": str(place), "LC_ALL": "latin"}

    def test_a_command_loads_only_the_libraries_that_it_uses(self) -> None:
        libraries = {"asyncio", "httpx", "rich", "websockets", "grpc", "twisted"}
        self.assertEqual(self.loaded_by("--help") & {*libraries, "msgspec"}, set())
        self.assertEqual(self.loaded_by("stats") & libraries, {"asyncio", "httpx", "rich"})

    def test_the_output_and_the_arguments_have_the_encoding_of_a_latin_1_locale(self) -> None:
        publisher = self.daemon.publisher(2, "zoë")
        self.addCleanup(publisher.close)
        publisher.send([VizEvent(wal={"node": 2, "fsync": {"ms": 3}})])
        publisher.wait_stored()
        variables = self.latin_1_locale()
        self.assertIn(b"zo\xeb", self.run_installed("history", "--nodes", b"zo\xeb", **variables).stdout)
        screen = self.run_installed("top", "--once", **variables).stdout
        self.assertIn(b"zo\xeb", screen)
        self.assertTrue(screen.replace(b"\xeb", b"").isascii())
        self.assertNotIn(b"\\u", screen)
