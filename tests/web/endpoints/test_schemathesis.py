"""Schemathesis sends a real daemon valid and invalid requests, according to its OpenAPI document."""

import json
import subprocess
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.support.events.kinds import published
from tests.support.processes.daemon import Daemon
from tests.support.tokens import token_named

TOKEN = token_named("ana")
SEED = 9
EXAMPLES = 15
"""For each endpoint and phase. The whole test takes about ten seconds."""
TIMEOUT_S = 400
SCHEMATHESIS = "import gc; gc.set_threshold(500_000, 50); from schemathesis.cli import schemathesis; schemathesis()"
"""Its command, with the garbage collector set as for the tests."""
CHECKS = (
    "not_a_server_error", "status_code_conformance", "content_type_conformance", "response_headers_conformance",
    "response_schema_conformance", "negative_data_rejection", "positive_data_acceptance", "unsupported_method",
)  # fmt: skip
SETTINGS = """
# A schema cannot express that `from` must not be after `to`, and which times and incidents the log still has.
[[operations]]
include-path-regex = "^/api/(history|cluster|timeline|coverage|incidents|availability|storage(/.+)?)$"
checks.positive_data_acceptance.expected-statuses = ["200", "400", "503"]

# These name an incident or nodes, which may be unknown.
[[operations]]
include-path = ["/api/check", "/api/notifications", "/api/ok-to-stop", "/api/open-shards"]
checks.positive_data_acceptance.expected-statuses = ["200", "400", "404", "503"]

[[operations]]
include-path = "/api/export"
checks.positive_data_acceptance.expected-statuses = ["200", "400", "410", "503"]

[[operations]]
include-path = ["/api/state", "/api/shards"]
checks.positive_data_acceptance.expected-statuses = ["200", "410", "503"]

[[operations]]
include-path = "/api/incidents/{id}/file"
checks.positive_data_acceptance.expected-statuses = ["200", "404", "410", "503"]

# Nor which characters a text may have, which times are near, and which nodes, silences and incidents there are.
[[operations]]
include-method = ["POST", "DELETE"]
checks.positive_data_acceptance.expected-statuses = ["2xx", "400", "404", "409"]

[[operations]]
include-path = "/api/silences/{id}"
warnings = false
"""


class SchemathesisTests(SynchronousTestCase):
    def test_the_daemon_conforms_to_its_document(self) -> None:
        place = Path(self.mktemp())
        place.mkdir()
        (place / "schemathesis.toml").write_text(SETTINGS)
        (place / "operators").write_text(f"{TOKEN} Ana")
        daemon = Daemon("--coalesce-ms", "10", "--operator-token-file", str(place.absolute() / "operators"))
        self.addCleanup(daemon.kill)
        node = published(daemon)
        self.addCleanup(node.close)
        document = place / "openapi.json"
        document.write_text(json.dumps(daemon.get("/api/openapi.json")[1]))
        asked = subprocess.run(
            [
                sys.executable, "-c", SCHEMATHESIS, "run", str(document.absolute()),
                "--url", f"http://127.0.0.1:{daemon.http_port}", "--header", f"Authorization: Bearer {TOKEN}",
                "--checks", ",".join(CHECKS), "--phases", "coverage,fuzzing",
                "--max-examples", str(EXAMPLES), "--seed", str(SEED), "--generation-deterministic", "--no-color",
                "--suppress-health-check", "too_slow",
                "--request-timeout", "60",
            ],
            cwd=place, capture_output=True, text=True, timeout=TIMEOUT_S, check=False,
        )  # fmt: skip
        self.assertEqual(asked.returncode, 0, asked.stdout[-6_000:] + asked.stderr[-2_000:])
        self.assertIn("No issues found", asked.stdout)
        self.assertEqual(daemon.get("/health")[0], 200)
        self.assertEqual([line for line in daemon.lines if "Traceback" in line], [])
