"""Each start of the daemon in the manual and in ``deploy/`` passes ``--check`` as it is written."""

import io
import os
import re
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import chdir, redirect_stderr, redirect_stdout
from pathlib import Path
from unittest import mock

import yaml
from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS
from tests.support.certificates import Authority
from tests.support.paths import NODE_CRASH, ROOT
from tests.support.programs import program
from tests.support.tokens import token_named
from vizd.tap import Options

DEPLOY = ROOT / "deploy"
VALID = "vizd: the configuration is valid\n"
_FOLDERS = re.compile(r"/etc/norikv-vizd|/etc/vizd|/var/lib|/run/credentials/[\w.-]+")
"""Those of an installation. Each stands for the folder of the test."""
_START = re.compile(r"(?P<variables>(?:VIZD_\w+=\S+ )*)twistd -n vizd\b(?P<arguments>[^`\n]*)")
_VARIABLE = re.compile(r"\b(VIZD_\w+)=(\S+)")


def joined_lines(path: Path) -> str:
    return path.read_text().replace("\\\n", " ")


def manual() -> str:
    return "\n".join(map(joined_lines, [ROOT / "README.md", *sorted(DOCS.rglob("*.md"))]))


def block_with(page: str, words: str) -> str:
    """Return the only block of commands in a guide that contains these words."""
    [block] = [block for block in (DOCS / "howto" / page).read_text().split("```")[1::2] if words in block]
    return block


class CheckCase(SynchronousTestCase):
    """Runs ``--check`` in a folder with the files that the manual creates."""

    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(chdir(self.folder))
        authority = Authority(self.folder)
        for source, name in zip(authority.signed("vizd.example"), ("cert.pem", "key.pem"), strict=True):
            shutil.copy(source, name)
        shutil.copy(authority.path, "redis-ca.pem")
        shutil.copy(NODE_CRASH, "incident.vizd")
        Path("receivers.txt").write_text("json://127.0.0.1:1/")
        Path("operator-tokens").write_text(f"{token_named('operator')} Ana")
        for name in ("tokens", "publish-tokens"):
            Path(name).write_text(token_named(name))

    def check(self, variables: Mapping[str, str], arguments: Sequence[str] = ("--check",)) -> str:
        """Return all that the daemon prints, including its warnings, but not its list of receivers."""
        environment = {name: _FOLDERS.sub(str(self.folder), text) for name, text in variables.items()}
        output = io.StringIO()
        with mock.patch.dict(os.environ, environment, clear=True), redirect_stdout(output), redirect_stderr(output):
            local_arguments = [_FOLDERS.sub(str(self.folder), argument) for argument in arguments]
            ended = self.assertRaises(SystemExit, Options().parseOptions, local_arguments)
        printed = re.sub(r"(?m)^vizd: --notify-file: .* has the severity .*\n", "", output.getvalue())
        return printed + (ended.code or "")


class CommandTests(CheckCase):
    def test_each_command_of_the_manual_is_valid(self) -> None:
        starts = [start for start in _START.finditer(manual()) if not re.search(r"--version|\[options", start[0])]
        self.assertGreater(len(starts), 15)
        for start in starts:
            variables = dict(word.split("=", 1) for word in shlex.split(start["variables"]))
            arguments = shlex.split(start["arguments"], comments=True)
            self.assertEqual(self.check(variables, [*arguments, "--check"]), VALID, start[0])

    def test_the_variables_for_each_proxy_are_valid_and_have_tokens(self) -> None:
        for name in ("nginx.conf", "haproxy.cfg"):
            variables = dict(_VARIABLE.findall((DEPLOY / "examples" / name).read_text()))
            self.assertEqual(self.check(variables), VALID, name)
            self.assertLessEqual({"VIZD_TOKEN_FILE", "VIZD_PUBLISH_TOKEN_FILE"}, set(variables))


class ContainerTests(CheckCase):
    def setUp(self) -> None:
        super().setUp()
        self.containerfile = joined_lines(DEPLOY / "Containerfile")
        [line] = re.findall(r"^ENV .*", self.containerfile, re.MULTILINE)
        self.image = dict(_VARIABLE.findall(line))

    def test_the_bare_image_is_refused(self) -> None:
        self.assertIn("VIZD_ALLOW_ANONYMOUS", self.check(self.image))

    def test_each_run_is_valid_and_is_anonymous_only_on_loopback(self) -> None:
        commands = re.findall(r"podman run .*", manual() + self.containerfile)
        self.assertEqual(len(commands), 3)
        for command in commands:
            variables = self.image | dict(_VARIABLE.findall(command))
            self.assertEqual(self.check(variables), VALID, command)
            is_on_loopback = all(port.startswith("127.0.0.1:") for port in re.findall(r"-p (\S+)", command))
            self.assertEqual("VIZD_ALLOW_ANONYMOUS" in variables, is_on_loopback, command)

    def test_the_compose_file_is_valid_also_with_the_tokens_of_the_manual(self) -> None:
        service = yaml.safe_load((DEPLOY / "examples" / "compose.yaml").read_text())["services"]["vizd"]
        variables = self.image | service["environment"]
        [default_nodes] = re.findall(r"^\$\{NORIKV_NODES:-(.*)\}$", variables["VIZD_WATCH"])
        variables["VIZD_WATCH"] = default_nodes
        self.assertEqual(self.check(variables), VALID)
        [override] = re.findall(r"```yaml\n(services:\n  vizd:.*?)```", manual(), re.DOTALL)
        self.assertEqual(self.check(variables | yaml.safe_load(override)["services"]["vizd"]["environment"]), VALID)

    def test_the_kubernetes_file_is_valid(self) -> None:
        _, workload = yaml.safe_load_all((DEPLOY / "examples" / "kubernetes.yaml").read_text())
        [container] = workload["spec"]["template"]["spec"]["containers"]
        variables = {each["name"]: each["value"] for each in container["env"]}
        self.assertEqual(self.check(self.image | variables), VALID)


class UnitTests(CheckCase):
    """The manual's copy of the unit with ``--check``, as ``systemd-analyze`` reads it."""

    def check_unit(self, *drop_ins: Path, settings: str = "") -> str:
        """:param settings: further lines of ``norikv-vizd.env``."""
        files = shlex.join(map(str, (DEPLOY / "norikv-vizd.service", *drop_ins)))
        # No systemd runs here, so these functions stand in for its programs.
        stand_ins = f'systemctl() {{ if [ "$1" = cat ]; then cat {files}; fi; }}; journalctl() {{ :; }}'
        recipe = block_with("operations.md", "norikv-vizd-check").replace("/run/systemd/system", str(self.folder))
        subprocess.run([program("bash"), "-ec", stand_ins + recipe], check=True, timeout=60)
        analyzed = subprocess.run(
            [program("systemd-analyze"), "verify", self.folder / "norikv-vizd-check.service"],
            env=os.environ | {"SYSTEMD_LOG_LEVEL": "debug"}, capture_output=True, text=True, timeout=60, check=False,
        )  # fmt: skip
        unit = analyzed.stdout
        self.assertRegex(unit, r"Type: oneshot\n\s*Restart: no\n")
        self.assertIn("EnvironmentFile: -/etc/norikv-vizd/norikv-vizd.env", unit)
        variables = dict(re.findall(r"^\s*Environment: (\w+)=(.+)$", unit, re.MULTILINE))
        variables |= _VARIABLE.findall((DEPLOY / "norikv-vizd.env").read_text() + settings)
        [arguments] = re.findall(r"Command Line: \S+/twistd --nodaemon vizd (.*)", unit)
        return self.check(variables, arguments.split())

    def test_the_shipped_unit_is_valid(self) -> None:
        self.assertEqual(self.check_unit(), VALID)

    def test_the_settings_for_other_machines_are_valid_only_with_their_files_or_the_drop_in(self) -> None:
        with_files = block_with("securing.md", "VIZD_INTERFACE")
        (self.folder / "operator-tokens").write_text(f"{token_named('ana')} Ana")
        self.assertEqual(self.check_unit(settings=with_files), VALID)
        settings = "\n".join(line for line in with_files.splitlines() if "/etc/" not in line)
        self.assertEqual(self.check_unit(DEPLOY / "access.conf", settings=settings), VALID)
        self.assertIn("anyone could read", self.check_unit(settings=settings))
