"""``--file`` in place of ``--url``."""

import gzip
import stat
import subprocess
import tempfile
from pathlib import Path

from tests.support.paths import ROOT
from tests.support.processes.daemon import TIMEOUT_S
from tests.support.processes.vizctl import VIZCTL, FileCase, RunningCommand, environment
from vizd.cli.options import DEFAULT_URL

OUTAGES = str(ROOT / "tests/released/3.1.0/outages/incident.viz")


class FileOptionTests(FileCase):
    def test_each_command_prints_what_it_prints_through_open(self) -> None:
        server = RunningCommand("open", "--no-browser", OUTAGES)
        self.addCleanup(server.kill)
        url = server.stdout.readline().strip()
        for command in ("status", "shards", "state --at -1m", "history --from -9s --csv", "incidents", "findings",
                        "notifications", "availability"):  # fmt: skip
            status = 2 if command == "status" else 0
            through_open = self.vizctl("--url", url, *command.split(), status=status)
            direct = self.vizctl(*command.split(), "--file", OUTAGES, status=status)
            self.assertEqual(direct.stdout, through_open.stdout, command)
            self.assertEqual(direct.stderr, through_open.stderr.replace(url, f"{DEFAULT_URL}/"), command)

    def test_top_and_report_read_a_file(self) -> None:
        self.assertRegex(self.vizctl("--file", OUTAGES, "top", COLUMNS="200").stdout, r"(?m)^file  .*incident\.viz$")
        report = self.vizctl("report", "node-suspected.node-3.169", "--file", OUTAGES).stdout
        self.assertEqual([line for line in report.splitlines() if line.startswith("# ")], ["# Nodes 2 and 3 died."])

    def test_gzip_is_read_from_a_pipe(self) -> None:
        command = [VIZCTL, "incidents", "--json", "--file", "-"]
        packed = gzip.compress(Path(OUTAGES).read_bytes())
        printed = subprocess.check_output(command, input=packed, env=environment(), timeout=TIMEOUT_S)
        self.assertEqual(len(printed.splitlines()), 2)

    def test_it_listens_only_in_a_private_folder_which_it_deletes(self) -> None:
        earlier = set(Path(tempfile.gettempdir()).glob("vizctl-*"))
        # The events do not fit into the pipe, so the command waits.
        command = RunningCommand("history", "--json", "--file", OUTAGES)
        self.addCleanup(command.kill)
        command.stdout.readline()
        process = Path(f"/proc/{command.pid}")
        inodes = {link.readlink().name.removeprefix("socket:[").rstrip("]") for link in (process / "fd").iterdir()}
        tcp_inodes = {line.split()[9] for line in (process / "net/tcp").read_text().splitlines()[1:]}
        self.assertEqual(inodes & tcp_inodes, set())
        sockets = [line.split() for line in (process / "net/unix").read_text().splitlines()]
        [folder] = {Path(fields[7]).parent for fields in sockets if fields[6] in inodes and len(fields) > 7} - earlier
        self.assertEqual(stat.S_IMODE(folder.stat().st_mode), 0o700)
        command.end(15)
        self.assertFalse(folder.exists())

    def test_wrong_uses_are_refused(self) -> None:
        for arguments, status, message in (
            (("--file", OUTAGES, "ack"), 2, "--file cannot be used with ack"),
            (("--url", "http://127.0.0.1:1", "stats", "--file", OUTAGES), 2, "--file cannot be used with --url"),
            (("history", "--follow", "--file", OUTAGES), 2, "--follow cannot be used with --file"),
            (("stats", "--file", OUTAGES, "--file", OUTAGES), 2, "only one --file"),
            (("history", OUTAGES), 2, "to read a file, use --file FILE"),
            (("stats", "--file", self.saved(b"text")), 1, "this is not an incident file"),
            (("status", "--file", "missing"), 3, "'missing' cannot be read"),
        ):
            self.assertIn(message, self.trouble(*arguments, status=status))

    def test_it_overrides_the_variable_of_the_url(self) -> None:
        self.assertIn("uptime", self.vizctl("stats", "--file", OUTAGES, VIZCTL_URL="no URL").stdout)
