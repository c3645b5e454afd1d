"""The files in ``deploy/`` match the options, ports and timeouts of the daemon."""

import importlib.util
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import yaml
from twisted.trial.unittest import SynchronousTestCase

from tests.support.programs import program
from vizd.config.options import OPTIONS
from vizd.config.reading import read_config
from vizd.daemon.archive import space_of_log
from vizd.daemon.systemd import MESSAGES_PER_WATCHDOG
from vizd.monitoring.health import MAX_LATE_S
from vizd.service import DRAIN_TIMEOUT_S

DEPLOY = Path(__file__).parents[1] / "deploy"
EXAMPLES = DEPLOY / "examples"
EXPOSURE_TENTHS = 15
"""Maximum exposure in the scale of systemd-analyze, from 0 to 100."""


OLD_SPECIFIERS = set("aAbBCEfgGhHiIjJlLmMnNopPsStTuUvVwW%")
"""Those that systemd 249 knows. It ignores an assignment with another one."""


def analyze(*arguments: str | Path, **variables: str) -> tuple[int, str]:
    """Run systemd-analyze, and return its exit status and output."""
    done = subprocess.run(
        [program("systemd-analyze"), *map(str, arguments)],
        env=os.environ | variables, capture_output=True, text=True, timeout=60, check=False,
    )  # fmt: skip
    return done.returncode, done.stdout + done.stderr


class Unit(SynchronousTestCase):
    """The systemd unit."""

    def setUp(self) -> None:
        place = Path(self.enterContext(tempfile.TemporaryDirectory()))
        # systemd-analyze checks that the program exists, so its path is replaced.
        self.text = (DEPLOY / "norikv-vizd.service").read_text()
        self.unit = place / "norikv-vizd.service"
        self.unit.write_text(self.text.replace("/opt/norikv-vizd/bin/twistd", sys.executable))
        drop_in = place / "norikv-vizd.service.d" / "access.conf"
        drop_in.parent.mkdir()
        shutil.copy(DEPLOY / "access.conf", drop_in)

    def seconds(self, name: str) -> int:
        found = re.findall(rf"^{name}=(\d+)$", self.text, re.MULTILINE)
        self.assertEqual(len(found), 1, name)
        return int(found[0])

    def test_the_unit_is_valid(self) -> None:
        self.assertNotIn("/opt/norikv-vizd/bin/twistd", self.unit.read_text())
        self.assertEqual(analyze("verify", self.unit), (0, ""))

    def test_an_unknown_directive_would_be_found(self) -> None:
        self.unit.write_text(self.unit.read_text().replace("PrivateTmp=", "PrivateTemp="))
        self.assertIn("PrivateTemp", analyze("verify", self.unit)[1])

    def test_the_exposure_is_low(self) -> None:
        status, said = analyze("security", "--offline=true", f"--threshold={EXPOSURE_TENTHS}", self.unit)
        self.assertEqual(status, 0, said[-2_000:])

    def test_its_timeouts_are_longer_than_a_drain_and_a_late_tick(self) -> None:
        self.assertGreater(self.seconds("TimeoutStopSec"), DRAIN_TIMEOUT_S)
        watchdog_s = self.seconds("WatchdogSec")
        self.assertGreater(watchdog_s - watchdog_s / MESSAGES_PER_WATCHDOG, MAX_LATE_S)

    def test_the_history_is_in_the_state_directory_unless_the_settings_choose_another_place(self) -> None:
        state = self.unit.parent
        output = analyze("verify", self.unit, SYSTEMD_LOG_LEVEL="debug")[1].replace("=/var/lib/", f"={state}/")
        of_the_unit = dict(re.findall(r"^\s*Environment: (VIZD_\w*DIR)=(.+)$", output, re.MULTILINE))
        for settings, data_dir in (
            ({}, state / "norikv-vizd"),
            ({"VIZD_DATA_DIR": str(state / "other")}, state / "other"),
            ({"VIZD_DATA_DIR": ""}, None),
            ({"VIZD_REDIS_URL": "redis://127.0.0.1"}, None),
        ):
            self.assertEqual(read_config({}, of_the_unit | settings).data_dir, data_dir, settings)

    def test_every_credential_belongs_to_an_option(self) -> None:
        access = (DEPLOY / "access.conf").read_text()
        given = dict(re.findall(r"^Environment=(VIZD_\w+)=%t/credentials/%n/(\S+)$", access, re.MULTILINE))
        self.assertEqual(sorted(given.values()), sorted(re.findall(r"^LoadCredential=([^:]+):", access, re.MULTILINE)))
        self.assertLessEqual(set(given), {option.variable for option in OPTIONS})

    def test_systemd_passes_the_paths_of_the_credentials(self) -> None:
        drop_in = self.unit.with_name("norikv-vizd.service.d") / "directory.conf"
        drop_in.write_text("[Service]\nEnvironment=CREDENTIALS=%d\n")
        output = analyze("verify", self.unit, SYSTEMD_LOG_LEVEL="debug")[1]
        found = dict(re.findall(r"^\s*Environment: (\w+)=(.+)$", output, re.MULTILINE))
        self.assertEqual(found["VIZD_TOKEN_FILE"], f"{found['CREDENTIALS']}/tokens")
        self.assertEqual(found["VIZD_TLS_KEY"], f"{found['CREDENTIALS']}/key.pem")

    def test_every_specifier_is_known_to_the_oldest_supported_systemd(self) -> None:
        for name in ("norikv-vizd.service", "access.conf"):
            settings = [line for line in (DEPLOY / name).read_text().splitlines() if not line.startswith("#")]
            used = set(re.findall("%(.)", "\n".join(settings)))
            self.assertTrue(used)
            self.assertLessEqual(used, OLD_SPECIFIERS)


class ExampleTests(SynchronousTestCase):
    """The examples for Compose and Kubernetes, as far as they can be checked without either."""

    def setUp(self) -> None:
        self.defaults = {option.name: option.default for option in OPTIONS}
        self.variables = {option.variable for option in OPTIONS}

    def test_compose_publishes_ports_on_loopback_that_norikv_does_not_use(self) -> None:
        content = yaml.safe_load((EXAMPLES / "compose.yaml").read_text())
        service = content["services"]["vizd"]
        ports = [each.split(":") for each in service["ports"]]
        self.assertEqual([each[2] for each in ports], [self.defaults["port"], self.defaults["grpc-port"]])
        self.assertEqual({each[0] for each in ports}, {"127.0.0.1"})
        self.assertFalse({each[1] for each in ports} & {"9090", "9091"})
        self.assertLessEqual(set(service["environment"]), self.variables)
        build = service["build"]
        self.assertTrue((EXAMPLES / build["context"] / build["dockerfile"]).is_file())
        self.assertGreater(int(service["stop_grace_period"].rstrip("s")), DRAIN_TIMEOUT_S)
        [volume] = service["volumes"]
        self.assertEqual(volume.split(":"), ["history", service["environment"]["VIZD_DATA_DIR"]])
        self.assertIn("history", content["volumes"])

    def test_the_parts_of_the_kubernetes_file_fit_together(self) -> None:
        service, workload = yaml.safe_load_all((EXAMPLES / "kubernetes.yaml").read_text())
        self.assertEqual((service["kind"], workload["kind"]), ("Service", "StatefulSet"))
        template = workload["spec"]["template"]
        labels = template["metadata"]["labels"]
        self.assertEqual(service["spec"]["selector"], labels)
        self.assertEqual(workload["spec"]["selector"]["matchLabels"], labels)
        self.assertEqual(workload["spec"]["serviceName"], service["metadata"]["name"])

        pod = template["spec"]
        self.assertIs(pod["enableServiceLinks"], False)
        self.assertGreater(pod["terminationGracePeriodSeconds"], DRAIN_TIMEOUT_S)
        [container] = pod["containers"]
        ports = {each["name"]: each["containerPort"] for each in container["ports"]}
        self.assertEqual([str(each) for each in ports.values()], [self.defaults["port"], self.defaults["grpc-port"]])
        self.assertEqual({each["targetPort"]: each["port"] for each in service["spec"]["ports"]}, ports)
        probes = {name: container[name]["httpGet"] for name in ("startupProbe", "readinessProbe", "livenessProbe")}
        self.assertEqual([each["path"] for each in probes.values()], ["/health", "/health", "/health"])
        self.assertEqual({each["port"] for each in probes.values()}, {"http"})

        environment = {each["name"]: each["value"] for each in container["env"]}
        self.assertLessEqual(set(environment), self.variables)
        self.assertTrue(all(isinstance(each, str) for each in environment.values()))
        mounts = {each["name"]: each["mountPath"] for each in container["volumeMounts"]}
        claims = [each["metadata"]["name"] for each in workload["spec"]["volumeClaimTemplates"]]
        self.assertEqual(set(mounts), {*claims, *(each["name"] for each in pod["volumes"])})
        self.assertEqual(environment["VIZD_DATA_DIR"], mounts["history"])
        for name in ("VIZD_TOKEN_FILE", "VIZD_PUBLISH_TOKEN_FILE"):
            self.assertEqual(str(Path(environment[name]).parent), mounts["tokens"])

    def test_the_kubernetes_volume_has_room_for_a_full_log_and_a_full_archive(self) -> None:
        _, workload = yaml.safe_load_all((EXAMPLES / "kubernetes.yaml").read_text())
        [container] = workload["spec"]["template"]["spec"]["containers"]
        environment = {each["name"]: each["value"] for each in container["env"]}
        log_bytes = int(environment["VIZD_BUFFER_MB"]) << 20
        archive_bytes = int(environment["VIZD_KEEP_INCIDENTS_MB"]) << 20
        largest_file_bytes = archive_bytes // 2
        [claim] = workload["spec"]["volumeClaimTemplates"]
        volume_bytes = int(claim["spec"]["resources"]["requests"]["storage"].removesuffix("Gi")) << 30
        self.assertGreater(volume_bytes, log_bytes + archive_bytes + largest_file_bytes + space_of_log())


class Container(SynchronousTestCase):
    """The Containerfile, as far as it can be checked without a build."""

    def setUp(self) -> None:
        text = (DEPLOY / "Containerfile").read_text().replace("\\\n", " ")
        self.lines = [line.split(maxsplit=1) for line in text.splitlines() if line and not line.startswith("#")]

    def values(self, word: str) -> list[str]:
        return [each[1] for each in self.lines if each[0] == word]

    def test_the_daemon_is_not_root_and_is_stopped_by_sigterm(self) -> None:
        self.assertEqual(len(self.values("FROM")), 2)
        [user] = self.values("USER")
        self.assertGreater(int(user.split(":")[0]), 0)
        self.assertEqual(self.values("STOPSIGNAL"), ["SIGTERM"])

    def test_its_variables_and_ports_are_those_of_the_options(self) -> None:
        variables = {name for each in self.values("ENV") for name in re.findall(r"\b(VIZD_\w+)=", each)}
        self.assertIn("VIZD_INTERFACE", variables)
        self.assertLessEqual(variables, {option.variable for option in OPTIONS})
        ports = [option.default for option in OPTIONS if option.name in ("port", "grpc-port")]
        self.assertEqual(" ".join(self.values("EXPOSE")).split(), ports)

    def test_the_context_of_each_build_has_only_the_files_of_the_wheel(self) -> None:
        build = yaml.safe_load((EXAMPLES / "compose.yaml").read_text())["services"]["vizd"]["build"]
        context = EXAMPLES / build["context"]
        text = (context / ".dockerignore").read_text()
        first, *others = (line for line in text.splitlines() if not line.startswith("#"))
        included = {line[1:] for line in others if line.startswith("!")}
        self.assertEqual(first, "*")
        of_wheel = {"vizd", "twisted", "setup.cfg", "pyproject.toml", "README.md", "LICENSE"}
        self.assertEqual(included, {*of_wheel, "constraints.txt"})
        self.assertEqual((DEPLOY / ".containerignore").read_text(), text, "for --ignorefile of earlier instructions")

    def test_vizctl_is_on_the_path(self) -> None:
        [entry_point] = self.values("ENTRYPOINT")
        programs = Path(json.loads(entry_point)[0]).parent
        self.assertIn(f"ln -s {programs}/vizctl /usr/local/bin/", self.values("RUN"))

    def test_its_health_check_exists(self) -> None:
        [check] = self.values("HEALTHCHECK")
        [module] = re.findall(r'"-m", "(.+)"\]', check)
        self.assertIsNotNone(importlib.util.find_spec(module))
