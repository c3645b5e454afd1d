"""A daemon that is started by root and runs as another user, who cannot read the files of its options."""

import contextlib
import http.client
import json
import os
import shutil
import ssl
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest import SkipTest

from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from tests.support.certificates import Authority
from tests.support.paths import ROOT
from tests.support.processes.daemon import RUN_TWISTD, TIMEOUT_S, Daemon, environment
from tests.support.tokens import token_named
from tests.support.web.webhook import Webhook
from vizd.access.tokens import REVOKE_AFTER_S, TokenFile
from vizd.config.followed_receivers import ReceiversFile
from vizd.config.options import Config
from vizd.config.reading import read_config
from vizd.daemon.installation import has_run_before
from vizd.diagnosis.archive.directory import Directory
from vizd.eventlog.disk.repair import Replacement
from vizd.eventlog.disk.store import Store
from vizd.eventlog.interfaces import UnusableDirectory
from vizd.incident_file.atomic_file import check_target

NOBODY = 65_534
TOKEN = token_named("viewer")


def python_for_all() -> str:
    """Return the path of this interpreter, if every user may run it."""
    real = Path(sys.executable).resolve()
    if any(each.stat().st_mode & 0o005 != 0o005 for each in (real, *real.parents)):
        raise SkipTest("other users may not run this Python")
    return str(real)


def config_with(directory: Path) -> Config:
    return replace(read_config({}, {}), default_data_dir=directory)


@contextlib.contextmanager
def as_nobody() -> Iterator[None]:
    os.seteuid(NOBODY)
    try:
        yield
    finally:
        os.seteuid(0)


class PrivilegesTests(SynchronousTestCase):
    def setUp(self) -> None:
        if os.getuid() != 0:
            raise SkipTest("only root can run a process as another user")
        self.place = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.place)
        self.place.chmod(0o755)
        for name in ("run", "data"):
            (self.place / name).mkdir()
            os.chown(self.place / name, NOBODY, NOBODY)
        secrets = self.place / "secrets"
        secrets.mkdir(mode=0o700)
        self.authority = Authority(secrets)
        self.cert, self.key = self.authority.signed("localhost")
        (secrets / "tokens").write_text(TOKEN)
        webhook = Webhook()
        self.addCleanup(webhook.close)
        (secrets / "receivers").write_text(webhook.url)

    def test_it_uses_files_that_root_has_read_and_owns_its_data_directory(self) -> None:
        def relative(path: Path) -> str:
            return str(Path("..", *path.absolute().relative_to(self.place.parent).parts))

        python = [python_for_all(), "-c", "from twisted.scripts.twistd import run; run()", "-n", "--pidfile="]
        daemon = Daemon(
            "--data-dir", str(self.place / "data"), "--demo", "--tls-cert", relative(self.cert), "--tls-key",
            relative(self.key), "--token-file", relative(self.place / "secrets" / "tokens"),
            "--publish-token-file", relative(self.place / "secrets" / "tokens"),
            "--notify-file", relative(self.place / "secrets" / "receivers"),
            twistd=[*python, "--uid", str(NOBODY), "--gid", str(NOBODY), "--rundir", str(self.place / "run")],
            PYTHONPATH=f"{ROOT}:{sysconfig.get_path('purelib')}",
        )  # fmt: skip
        self.addCleanup(daemon.kill)
        daemon.wait_until(lambda: self.stats(daemon)["total_events_received"] > 0)
        daemon.wait_until((self.place / "data" / "notifications.json").exists)
        owners = []
        for path in (self.place / "data").iterdir():
            # The daemon writes its records to temporary files, which it renames.
            with contextlib.suppress(FileNotFoundError):
                owners.append(path.stat().st_uid)
        self.assertGreaterEqual(len(owners), 2)
        self.assertEqual(set(owners), {NOBODY})
        self.assertEqual(daemon.end(), 0)

    def test_a_working_directory_that_the_user_cannot_enter_is_named_in_one_line(self) -> None:
        directory = self.place / "secrets"
        ended = subprocess.run(
            [python_for_all(), "-c", RUN_TWISTD, "-n", "vizd", "--port=0", "--grpc-port=0"],
            cwd=directory, user=NOBODY, group=NOBODY, extra_groups=[],
            env=environment(PYTHONPATH=f"{ROOT}:{sysconfig.get_path('purelib')}"),
            capture_output=True, text=True, timeout=TIMEOUT_S, check=False,
        )  # fmt: skip
        problem = f"this user can't enter the working directory '{directory.resolve()}'"
        self.assertEqual(ended.stderr, f"vizd: {problem}: first change to one that it can use\n")
        self.assertEqual(ended.returncode, 1)

    def test_a_file_of_the_log_that_belongs_to_root_is_named_and_costs_no_data(self) -> None:
        live = self.place / "live"
        store = self.enterContext(contextlib.closing(Store(live)))
        connection = self.enterContext(contextlib.closing(store.connect()))
        # Only the WAL has this change, as after a crash.
        epoch = bytes(len(store.epoch))
        connection.execute("UPDATE meta SET value = ?", (epoch,))
        for name in ("lock", "log.sqlite3", "log.sqlite3-wal", "log.sqlite3-shm"):
            copy = shutil.copytree(live, self.place / name)
            for path in {copy, *copy.iterdir()} - {copy / name}:
                os.chown(path, NOBODY, NOBODY)
            with as_nobody():
                error = self.assertRaises(UnusableDirectory, Store, copy)
            self.assertIn(f"{copy / name} can't be used", str(error))
            with contextlib.closing(Store(copy)) as repaired:
                self.assertEqual(repaired.epoch, epoch)

    def test_a_lock_of_the_archive_that_belongs_to_root_is_named_once(self) -> None:
        directory = Directory(self.place / "data")
        directory.acquire()
        directory.release()
        with self.assertLogs("vizd.archive") as logs, as_nobody():
            self.assertEqual([directory.acquire(), directory.acquire()], [True, True])
        [line] = logs.output
        self.assertIn("data/.lock can't be opened", line)

    def test_what_the_user_may_not_see_is_never_taken_for_missing(self) -> None:
        hidden = self.place / "secrets"
        # Its names can be read, but not its files. The directory of the third can't even be entered.
        for mode, directory in ((0o700, hidden), (0o744, hidden), (0o700, hidden / "data")):
            hidden.chmod(mode)
            with as_nobody():
                self.assertTrue(has_run_before(config_with(directory)))
                self.assertRaises(PermissionError, check_target, hidden / "tokens", may_replace=False)
                self.assertRaises(PermissionError, lambda: Replacement(hidden / "log.sqlite3").is_complete)

    def test_a_replaced_token_file_that_the_user_may_not_read_revokes_its_tokens_but_a_chmod_does_not(self) -> None:
        path, clock = self.place / "tokens", Clock()
        path.write_text(TOKEN)
        of_viewers, of_nodes = TokenFile(path, clock.seconds), TokenFile(path, clock.seconds, outlasts_deletion=True)

        def accepted() -> list[bool]:
            with as_nobody():
                for file in (of_viewers, of_nodes) * 2:
                    file.reload()
                    clock.advance(REVOKE_AFTER_S)
            return [file.accepts_header(f"Bearer {TOKEN}") for file in (of_viewers, of_nodes)]

        path.chmod(0o600)
        self.assertEqual(accepted(), [True, True])
        (self.place / "secrets" / "tokens").chmod(0o600)
        (self.place / "secrets" / "tokens").rename(path)
        self.assertEqual(accepted(), [False, True])
        self.assertIn(f"the mode 0600 and the owner 0:0, so let user {NOBODY} read it", of_viewers.problem())

    def test_a_file_of_receivers_that_uid_hides_from_the_start_is_no_problem(self) -> None:
        file = ReceiversFile(self.place / "secrets" / "receivers", "", 0)
        with as_nobody():
            for _ in range(3):
                file.reload()
        self.assertEqual((file.problem(), len(file.receivers)), (None, 1))

    def test_a_new_volume_is_a_new_installation(self) -> None:
        (self.place / "data" / "lost+found").mkdir(mode=0o700)
        with as_nobody():
            self.assertFalse(has_run_before(config_with(self.place / "data")))

    def test_a_mark_of_damage_that_cannot_be_checked_stops_the_start(self) -> None:
        directory = self.place / "data"
        with as_nobody():
            Store(directory).close()
            (directory / "log.sqlite3.suspect").symlink_to(self.place / "secrets" / "tokens")
            error = self.assertRaises(UnusableDirectory, Store, directory)
        self.assertIn("log.sqlite3.suspect can't be used", str(error))

    def stats(self, daemon: Daemon) -> Any:
        trust = ssl.create_default_context(cafile=str(self.authority.path))
        connection = http.client.HTTPSConnection("localhost", daemon.http_port, timeout=TIMEOUT_S, context=trust)
        with contextlib.closing(connection):
            connection.request("GET", "/api/stats", headers={"Authorization": f"Bearer {TOKEN}"})
            return json.loads(connection.getresponse().read())
