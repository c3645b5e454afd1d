"""``vizctl export --incident``, for an incident that the archive has in several parts."""

import json
from pathlib import Path
from typing import Any

from tests.support.processes.vizctl import VizctlCase
from tests.support.web.archive_case import ArchiveCase
from tests.support.web.scripted_daemon import ScriptedDaemon
from tests.support.web.served_log import serve_file


class ExportTests(ArchiveCase, VizctlCase):
    def setUp(self) -> None:
        ArchiveCase.setUp(self)
        self.folder = Path(self.mktemp()).absolute()
        self.folder.mkdir()
        self.file = str(self.folder / "outage.vizd")

    def export(self, path: str, *arguments: str, status: int = 0) -> Any:
        """Export the incident of a path, through a port that passes each request to the simulated daemon."""

        def relay(target: str) -> bytes | int:
            answer = self.served.get(target)
            if answer.status != 200:
                return answer.status
            return answer.body if "/file" in target else answer.body + b"\n"

        incident_id = path.rpartition("/")[2]
        port = ScriptedDaemon(self, **{name: [relay] for name in (incident_id, "file", "history")})
        return self.vizctl("--url", port.url, "export", "--incident", incident_id, *arguments, status=status)

    def saved(self) -> list[str]:
        return sorted(path.name for path in self.folder.iterdir())

    def has_death(self, name: str) -> bool:
        history = serve_file((self.folder / name).read_bytes()).get("/api/history?types=Swim.Confirm&nodes=2")
        return bool(history.json["total_events"])

    def test_an_open_incident_gets_its_start_from_the_archive(self) -> None:
        path = self.outage(None)
        self.pass_time(130)
        messages = self.export(path, self.file).stderr
        self.assertEqual(self.saved(), ["outage.begin.vizd", "outage.vizd"])
        self.assertEqual(list(map(self.has_death, self.saved())), [True, False])
        self.assertRegex(messages, r"outage\.begin\.vizd': \d+ events")

    def test_the_file_of_an_ended_incident_is_its_last_part_and_the_others_are_beside_it(self) -> None:
        path = self.outage_in_a_long_incident()
        *others, _ = [part["part"] for part in self.served.json(path)["parts"]]
        result = json.loads(self.export(path, self.file, "--json").stdout)
        self.assertEqual(Path(self.file).read_bytes(), self.served.get(f"{path}/file").body)
        self.assertEqual([part["part"] for part in result["parts"]], others)
        self.assertEqual(len(self.saved()), len(others) + 1)
        for part in result["parts"]:
            self.assertEqual(Path(part["file"]).read_bytes(), self.served.get(f"{path}/file?part={part['part']}").body)

    def test_a_part_replaces_a_file_only_with_force(self) -> None:
        path = self.long_death(days=1)
        (self.folder / "outage.begin.vizd").write_text("mine")
        self.assertIn("outage.begin.vizd' exists", self.export(path, self.file, status=1).stderr)
        self.assertEqual(self.saved(), ["outage.begin.vizd"])
        self.export(path, self.file, "--force")
        self.assertTrue(self.has_death("outage.begin.vizd"))

    def test_a_pipe_is_refused_and_one_part_can_be_selected(self) -> None:
        path = self.long_death(days=1)
        refused = self.export(path, "-", status=1)
        self.assertEqual(refused.stdout, "")
        self.assertIn("--part: begin, ", refused.stderr)
        self.assertIn("no part 'outage-9'", self.export(path, self.file, "--part", "outage-9", status=1).stderr)
        self.export(path, self.file, "--part", "begin")
        self.assertEqual(list(map(self.has_death, self.saved())), [True])

    def test_a_part_that_is_gone_fails_the_command_but_not_the_other_files(self) -> None:
        path = self.long_death(days=1)
        next(self.path.glob("*.begin.vizd")).unlink()
        self.assertIn("the part begin is not saved", self.export(path, self.file, status=1).stderr)
        self.assertIn("outage.vizd", self.saved())

    def test_an_incident_that_the_log_has_whole_is_one_file(self) -> None:
        self.start(later_ms=3_600_000, history_ms=3_600_000)
        path = self.outage(700)
        self.assertGreater(len(self.served.json(path)["parts"]), 1)
        self.assertEqual(json.loads(self.export(path, self.file, "--json").stdout)["parts"], [])
        self.assertEqual(list(map(self.has_death, self.saved())), [True])

    def test_a_short_incident_that_only_the_archive_has_is_one_file(self) -> None:
        self.start(later_ms=3_600_000, history_ms=300_000)
        path = self.outage(5)
        self.pass_time(400)
        self.export(path, self.file)
        self.assertEqual(list(map(self.has_death, self.saved())), [True])
