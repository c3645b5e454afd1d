"""Which packages may import which others, and that the pure ones need no clock, threads or sockets."""

import ast
import graphlib
import importlib.util
import json
import re
import subprocess
import sys
from collections import deque
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

from twisted.trial.unittest import TestCase

import vizd
from vizd.diagnosis.verdicts.pause import Pause

ROOT = Path(vizd.__file__).parent

STREAM = ("ingest", "coalescer", "staleness", "eventlog", "state", "stream", "web.websocket", "web.endpoints.history")
"""The half that receives, stores and serves events. It imports nothing of ``vizd.diagnosis``, directly or not."""
BELOW_BOTH_HALVES = ("events", "messages", "util", "wire")

ALLOWED_PACKAGES = {
    "wire": (),
    "util": (),
    "messages": (),
    "events": ("wire",),
    "eventlog": ("events",),
    "eventlog/disk": ("events", "eventlog", "util.paths", "util.reactor_interfaces"),
    "eventlog/redis": ("events", "eventlog", "util"),
    "state": ("events", "eventlog.marks", "eventlog.disguised_marks", "eventlog.requests", "eventlog.window",
              "eventlog.zstd", "messages.timeline", "util.rounding"),
    "diagnosis/verdicts": ("events", "messages", "eventlog.marks", "eventlog.disguised_marks", "eventlog.window",
                           "state", "util.name_order", "util.rounding", "util.time_units"),
    "diagnosis/engines": ("events", "eventlog.window", "state", "diagnosis.verdicts", "util.rounding"),
    "diagnosis/findings": ("events", "messages", "eventlog.marks", "eventlog.window", "state", "diagnosis.verdicts",
                           "util.rounding"),
    "diagnosis/incidents": ("events", "messages", "eventlog.marks", "eventlog.window", "state", "diagnosis.verdicts",
                            "diagnosis.findings", "eventlog.requests", "util.printable", "util.rounding"),
    "diagnosis/availability": ("messages", "eventlog.window", "state.codec", "diagnosis.verdicts.status",
                               "diagnosis.verdicts.event", "diagnosis.incidents", "util.time_units"),
    "diagnosis/deliveries": ("messages", "eventlog.deliveries", "eventlog.window", "state.codec", "util.time_units",
                             "diagnosis.findings.finding", "diagnosis.incidents"),
    "diagnosis/runs": ("events.simulations", "eventlog.marks", "eventlog.window", "messages", "diagnosis.verdicts",
                       "diagnosis.engines", "diagnosis.findings", "diagnosis.incidents"),
    "legacy": ("eventlog.disguised_marks", "eventlog.window", "state", "diagnosis.verdicts", "diagnosis.findings",
               "diagnosis.incidents"),
    "stream": ("events", "messages", "eventlog", "state", "util.bounded", "util.name_hints", "util.time_units"),
    "schema": ("events", "messages", "state", "diagnosis.verdicts", "diagnosis.findings", "diagnosis.engines",
               "diagnosis.archive.catalog", "stream"),
    "access": ("util",),
    "actions": ("eventlog.marks", "eventlog.requests", "eventlog.window", "state.silences", "util",
                "diagnosis.incidents.fold", "diagnosis.incidents.incident"),
    "ingest": ("access", "actions", "events", "wire", "eventlog.marks", "eventlog.window", "eventlog.window_builder",
               "util"),
    "diagnosis/archive": ("diagnosis.availability", "eventlog", "diagnosis.incidents", "util.hang_detector",
                          "util.paths", "util.set_aside", "util.time_units", "diagnosis.deliveries", "messages"),
    "web": ("access", "diagnosis.archive", "stream", "diagnosis.incidents", "diagnosis.findings", "diagnosis.verdicts",
            "state", "eventlog", "events", "incident_file.chunks", "incident_file.stored", "incident_file.writer",
            "messages", "schema", "diagnosis.availability", "diagnosis.engines", "folds", "util.debug_lines",
            "util.name_hints", "util.reactor_interfaces", "util.time_units", "actions", "diagnosis.deliveries",
            "diagnosis.runs"),
    "config": ("access", "eventlog.redis.url", "incident_file", "ingest", "diagnosis.findings.thresholds", "util",
               "diagnosis.findings.thresholds_file",
               "diagnosis.notify.receivers", "diagnosis.notify.receivers_file", "diagnosis.notify.receivers_line",
               "watch.address", "web"),
    "diagnosis/notify": ("diagnosis.incidents", "diagnosis.findings.finding", "diagnosis.verdicts.cluster",
                         "diagnosis.verdicts.pause", "diagnosis.verdicts.phrases", "messages", "staleness",
                         "state.silences", "util", "diagnosis.deliveries", "eventlog.deliveries"),
    "monitoring": ("diagnosis.archive", "events", "messages", "eventlog", "state", "diagnosis.verdicts",
                   "diagnosis.findings", "diagnosis.incidents", "stream", "schema", "ingest", "web", "config",
                   "coalescer", "staleness", "folds", "util", "diagnosis.notify.pages"),
    "client": ("wire", "messages", "events", "access.certificates", "util.printable", "util.daemon_id",
               "util.strict_tls", "util.text_file"),
    "client/tx": ("client", "util.tcp_client", "util.tls_client"),
    "opener": (),
    "sim": ("client", "events", "wire", "util.suspend"),
    "watch": ("client", "events", "wire", "util.private_file", "util.set_aside", "util.suspend"),
    "incident_file": ("util.paths", "client", "events", "wire", "eventlog", "state", "folds"),
    "cli": ("client", "events", "messages",
            "incident_file", "opener", "sim", "watch", "wire",
            "diagnosis.notify.message", "diagnosis.notify.receivers_file", "daemon.loaded_file", "daemon.file_server",
            "diagnosis.runs.criteria", "stream.filter",
            "diagnosis.incidents.incident", "diagnosis.incidents.text.report", "diagnosis.incidents.tracking.impact",
            "diagnosis.verdicts.phrases", "util.name_hints", "util.name_order", "util.printable", "util.time_units",
            "util.waiting_write"),
    "cli/workbench": ("cli", "client", "events", "incident_file", "daemon.loaded_file", "eventlog.window",
                      "state.coverage", "stream.filter", "stream.history", "stream.position", "diagnosis.availability",
                      "diagnosis.engines", "diagnosis.verdicts.phrases", "diagnosis.verdicts.storage.span",
                      "diagnosis.runs.processes", "diagnosis.verdicts.status", "messages",
                      "util.name_order", "util.printable"),
}  # fmt: skip
"""What each package may import of ``vizd``: packages or single modules. Its own modules and ``vizd`` itself, which has
the version, are always allowed. ``daemon`` and the modules directly in ``vizd`` may import everything."""

ALLOWED_DEPENDENCIES = {
    "wire": ("google.protobuf",),
    "events": ("google.protobuf",),
    "messages": ("msgspec",),
    "util": ("OpenSSL", "service_identity", "twisted", "zope.interface"),
    "eventlog": ("zope.interface", "msgspec", "zstandard"),
    "eventlog/disk": ("zope.interface", "msgspec", "twisted"),
    "eventlog/redis": ("zope.interface", "msgspec", "twisted", "txredisapi", "OpenSSL"),
    "state": ("msgspec",),
    "diagnosis/findings": ("msgspec",),
    "diagnosis/engines": ("msgspec",),
    "diagnosis/verdicts": ("msgspec",),
    "diagnosis/incidents": ("msgspec",),
    "diagnosis/availability": ("msgspec",),
    "diagnosis/deliveries": ("msgspec",),
    "diagnosis/runs": (),
    "legacy": ("msgspec",),
    "stream": ("zope.interface", "msgpack", "msgspec"),
    "schema": ("msgspec",),
    "actions": ("msgspec", "twisted"),
    "access": ("cryptography", "OpenSSL", "twisted"),
    "ingest": ("google.protobuf", "grpc", "grpc_health", "grpc_reflection", "twisted"),
    "diagnosis/archive": ("msgspec", "twisted"),
    "web": ("zope.interface", "twisted", "autobahn", "OpenSSL", "msgspec"),
    "config": ("cryptography", "OpenSSL", "twisted"),
    "monitoring": ("prometheus_client", "twisted", "zope.interface"),
    "client": ("grpc", "grpc_health", "google.protobuf", "httpx", "msgspec", "websockets"),
    "client/tx": ("OpenSSL", "twisted", "websockets", "zope.interface"),
    "incident_file": ("msgpack", "msgspec", "zope.interface", "zstandard"),
    "diagnosis/notify": ("apprise", "httpx", "msgspec", "requests", "twisted", "urllib3"),
    "cli": ("click", "grpc", "msgspec", "rich"),  # gRPC only for a type.
    "cli/workbench": ("click", "duckdb", "msgspec", "zstandard"),
    "watch": ("anyio", "google.protobuf", "grpc", "httpx", "msgspec"),
    "opener": ("httpx", "msgspec", "xxhash"),
    "sim": (),
}
"""What each package may import besides ``vizd`` and the standard library."""

PURE = (
    "diagnosis/engines",
    "events",
    "messages",
    "eventlog",
    "state",
    "diagnosis/verdicts",
    "diagnosis/findings",
    "diagnosis/incidents",
    "diagnosis/availability",
    "diagnosis/deliveries",
    "diagnosis/runs",
    "stream",
    "schema",
)
FORBIDDEN_IN_PURE = {"asyncio", "datetime", "selectors", "socket", "sqlite3", "subprocess", "threading", "time"}
"""Modules of the standard library. Clocks, threads and sockets are passed to pure packages as arguments."""
EXCEPTIONS = {
    "vizd.eventlog.zstd": {"threading"},
    "vizd.diagnosis.incidents.text.report": {"datetime"},
    "vizd.diagnosis.availability.days": {"datetime"},
}
"""The first module starts no thread, but several threads use it. The others use the calendar, and read no clock."""
NOT_LOADED_WITH_PURE = ("autobahn", "grpc", "sqlite3", "twisted", "txaio", "vizd.client", "vizd.ingest", "vizd.web")

WITH_OWN_SUPPORT = ("tests.docs", "tests.parallel", "tests.recipes", "tests.released")
"""These tests are not about a package of ``vizd``. Code that only one of the folders needs stays in it."""


def modules(package: str = "") -> Iterator[Path]:
    """Yield the files of a package, or of ``vizd``, without nested packages and generated files."""
    within = [ROOT / other for other in ALLOWED_PACKAGES if other.startswith(f"{package}/")]
    for path in sorted((ROOT / package).rglob("*.py")):
        if not path.name.endswith("_pb2.py") and not any(path.is_relative_to(each) for each in within):
            yield path


def name_of(path: Path) -> str:
    """Return the module's name for its file, such as ``vizd.eventlog.window``."""
    parts = path.relative_to(ROOT.parent).with_suffix("").parts
    return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)


@cache
def tree_of(path: Path) -> ast.Module:
    return ast.parse(path.read_text(encoding="utf-8"))


@cache
def import_statements(path: Path) -> list[ast.AST]:
    """Return the imports anywhere in a file. Only these statements are parsed, which takes a tenth of the time."""
    found = re.findall(
        r"(?m)^ *((?:from [\w.]+ )?import (?:\([^)]*\)|[\w., ]+(?=$|#)))", path.read_text(encoding="utf-8")
    )
    return list(ast.parse("\n".join(found)).body)


def imports(path: Path) -> Iterator[str]:
    """Yield the names of the modules that a module imports, anywhere in it."""
    for node in import_statements(path):
        if isinstance(node, ast.Import):
            yield from (each.name for each in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"{path}: a relative import"
            assert node.module is not None
            for each in node.names:
                longer = f"{node.module}.{each.name}"
                yield longer if node.module.startswith("vizd") and is_module(longer) else node.module


def is_module(name: str) -> bool:
    """Return whether ``vizd...`` is the name of a module or package, and not of something in one."""
    path = ROOT.parent.joinpath(*name.split("."))
    return path.is_dir() or path.with_suffix(".py").exists()


def is_within(name: str, allowed: str) -> bool:
    """Return whether ``name`` is ``allowed`` or a part of it."""
    return name == allowed or name.startswith(f"{allowed}.")


def is_in_half(name: str, half: Iterable[str]) -> bool:
    return any(is_within(name, f"vizd.{part}") for part in half)


def import_chains(names: Iterable[str]) -> dict[str, str]:
    """Return each module of ``vizd`` that these import, directly or not, with the shortest chain of imports to it.

    Imports in functions and for annotations count, and so does the ``__init__`` of each package on the way.
    """
    paths = {name_of(path): path for path in ROOT.rglob("*.py")}
    chains = {name: name for name in names if name in paths}
    unread = deque(chains)
    while unread:
        name = unread.popleft()
        package, _, _ = name.rpartition(".")
        for imported in (package, *imports(paths[name])):
            if imported in paths and imported not in chains:
                chains[imported] = f"{chains[name]} > {imported}"
                unread.append(imported)
    return chains


class TwoHalves(TestCase):
    def chains_to_diagnosis(self, names: Iterable[str]) -> list[str]:
        return [chain for name, chain in import_chains(names).items() if is_within(name, "vizd.diagnosis")]

    def test_the_stream_imports_nothing_of_the_diagnosis(self) -> None:
        for part in STREAM:
            self.assertTrue(is_module(f"vizd.{part}"), part)
        stream = [name for name in map(name_of, ROOT.rglob("*.py")) if is_in_half(name, STREAM)]
        self.assertEqual(self.chains_to_diagnosis(stream), [])

    def test_the_diagnosis_imports_nothing_that_stands_above_it(self) -> None:
        chains = import_chains(map(name_of, (ROOT / "diagnosis").rglob("*.py")))
        allowed = ("diagnosis", *STREAM, *BELOW_BOTH_HALVES)
        above = [chain for name, chain in chains.items() if name != "vizd" and not is_in_half(name, allowed)]
        self.assertEqual(above, [])

    def test_the_test_of_the_stream_alone_imports_none_either(self) -> None:
        self.assertEqual(self.chains_to_diagnosis(imports(ROOT.parent / "tests/test_stream_alone.py")), [])

    def test_an_indirect_import_is_found(self) -> None:
        chain = "vizd.web.sliced_endpoint > vizd.web.parts > vizd.diagnosis.findings.fold > vizd.diagnosis.findings"
        self.assertIn(chain, self.chains_to_diagnosis(["vizd.web.sliced_endpoint"]))


class ImportGraph(TestCase):
    def test_every_package_is_in_the_tables(self) -> None:
        inits = [*ROOT.glob("*/__init__.py"), *ROOT.glob("diagnosis/*/__init__.py")]
        packages = {path.parent.relative_to(ROOT).as_posix() for path in inits}
        self.assertLessEqual(packages, {*ALLOWED_PACKAGES, "daemon", "diagnosis"})
        self.assertEqual(set(ALLOWED_PACKAGES), set(ALLOWED_DEPENDENCIES))

    def test_a_package_imports_only_allowed_packages(self) -> None:
        for package, allowed in ALLOWED_PACKAGES.items():
            permitted = [f"vizd.{package.replace('/', '.')}", *(f"vizd.{each}" for each in allowed)]
            for path in modules(package):
                for name in imports(path):
                    if name != "vizd" and is_within(name, "vizd"):
                        self.assertTrue(any(is_within(name, each) for each in permitted), f"{name_of(path)}: {name}")

    def test_a_package_imports_only_allowed_dependencies(self) -> None:
        for package, allowed in ALLOWED_DEPENDENCIES.items():
            for path in modules(package):
                for name in imports(path):
                    if not is_within(name, "vizd") and name.split(".")[0] not in sys.stdlib_module_names:
                        self.assertTrue(any(is_within(name, each) for each in allowed), f"{name_of(path)}: {name}")

    def test_no_modules_import_each_other_not_even_late_or_for_annotations(self) -> None:
        graph = {name_of(path): set(imports(path)) - {name_of(path)} for path in ROOT.rglob("*.py")}
        self.assertIn("vizd.service", graphlib.TopologicalSorter(graph).static_order())

    def test_only_the_websocket_module_imports_autobahn(self) -> None:
        users = {name_of(path) for path in modules() if any(is_within(name, "autobahn") for name in imports(path))}
        self.assertLessEqual(users, {"vizd.web.websocket.protocol"})

    def test_only_the_owners_of_the_daemons_pause_read_its_times(self) -> None:
        def reads_times(path: Path) -> bool:
            attributes = {node.attr for node in ast.walk(tree_of(path)) if isinstance(node, ast.Attribute)}
            return not attributes.isdisjoint(Pause._fields)

        # One stores the times, one answers questions, and one replays the buffered events of that time.
        owners = {"verdicts.event", "verdicts.pause", "incidents.tracking.downtime"}
        readers = {name_of(path).removeprefix("vizd.diagnosis.") for path in modules() if reads_times(path)}
        self.assertEqual(readers, owners)

    def test_pure_packages_import_no_clocks_threads_or_sockets(self) -> None:
        for package in PURE:
            for path in modules(package):
                imported = {name.split(".")[0] for name in imports(path)}
                permitted = EXCEPTIONS.get(name_of(path), set())
                self.assertEqual(imported & FORBIDDEN_IN_PURE, permitted, name_of(path))


class TestsAndBenchmarks(TestCase):
    def imported(self, folder: str, package: str) -> list[tuple[str, str]]:
        """Return each module of a folder with each name that it imports from a package."""
        found = []
        for path in sorted((ROOT.parent / folder).rglob("*.py")):
            for node in import_statements(path) if "node_modules" not in path.parts else ():
                prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
                found += [(name_of(path), prefix + each.name) for each in node.names]
        self.assertNotEqual(found, [])
        return [(module, name) for module, name in found if is_within(name, package)]

    def test_tests_import_support_code_and_never_each_other(self) -> None:
        for module, name in self.imported("tests", "tests"):
            is_own = any(is_within(module, each) and is_within(name, each) for each in WITH_OWN_SUPPORT)
            is_allowed = is_within(name, "tests.support") or is_own or module == "tests.test_parallel"
            self.assertTrue(is_allowed and ".test_" not in name, f"{module}: {name}")

    def test_support_code_is_in_its_package(self) -> None:
        for path in (ROOT.parent / "tests").rglob("*.py"):
            if not path.name.startswith(("test_", "__init__")) and "node_modules" not in path.parts:
                places = ("tests.support", *WITH_OWN_SUPPORT)
                self.assertTrue(any(is_within(name_of(path), each) for each in places), path)

    def test_benchmarks_import_only_the_support_code_of_tests(self) -> None:
        for module, name in self.imported("bench", "tests"):
            self.assertTrue(name == "tests" or is_within(name, "tests.support"), f"{module}: {name}")

    def test_tests_do_not_import_the_benchmarks(self) -> None:
        self.assertEqual(self.imported("tests", "bench"), [])

    def test_property_tests_have_the_settings_of_the_project(self) -> None:
        self.assertEqual(self.imported("tests", "hypothesis.given"), [("tests.support.search", "hypothesis.given")])


class FreshInterpreter(TestCase):
    def loaded_with(self, names: list[str]) -> list[str]:
        """Return all modules that a new interpreter has loaded after importing these."""
        script = "import importlib, json, sys\nfor name in sys.argv[1:]: importlib.import_module(name)\n"
        script += "print(json.dumps(sorted(sys.modules)))"
        done = subprocess.run(
            [sys.executable, "-c", script, *names],
            cwd=ROOT.parent, capture_output=True, text=True, timeout=60,
        )  # fmt: skip
        self.assertEqual(done.returncode, 0, done.stderr)
        loaded: list[str] = json.loads(done.stdout)
        return loaded

    def test_pure_packages_do_not_load_twisted_or_grpc(self) -> None:
        for package in PURE:
            names = [name_of(path) for path in modules(package)]
            self.assertGreater(len(names), 1)
            loaded = self.loaded_with(names)
            self.assertIn(names[-1], loaded)
            along = [name for name in loaded if any(is_within(name, each) for each in NOT_LOADED_WITH_PURE)]
            self.assertEqual(along, [], package)

    def test_the_client_does_not_load_twisted(self) -> None:
        loaded = self.loaded_with([name_of(path) for path in modules("client")])
        along = [name for name in loaded if any(is_within(name, each) for each in ("twisted", "autobahn", "vizd.web"))]
        self.assertEqual(along, [])

    def test_vizctl_does_not_load_grpc_before_it_publishes(self) -> None:
        loaded = self.loaded_with(["vizd.cli.main"])
        self.assertEqual([name for name in loaded if is_within(name, "grpc")], [])

    def test_only_vizctl_has_lazy_imports(self) -> None:
        """The daemon may lose the right to read its code when it drops its privileges, and is upgraded in place."""
        lazy = re.compile(r"^lazy (import|from) |__lazy_modules__|set_lazy_imports", re.MULTILINE)
        with_lazy_imports = [name_of(path) for path in ROOT.rglob("*.py") if lazy.search(path.read_text())]
        self.assertEqual(with_lazy_imports, ["vizd.cli.start"])

    def test_the_plugin_does_not_load_vizd(self) -> None:
        spec = importlib.util.find_spec("twisted.plugins.vizd_plugin")
        assert spec is not None
        loaded = self.loaded_with(["twisted.plugins.vizd_plugin"])
        self.assertEqual([name for name in loaded if is_within(name, "vizd")], [])
