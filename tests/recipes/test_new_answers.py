"""The recipes "Add an endpoint" and "Add a field to an incident" of ``CONTRIBUTING.md``."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.recipes.copied_tree import CopiedTree

ENDPOINT = """\
class DoubleEndpoint(SlicedEndpoint):
    value = number("value", "the number to double")
    operation = Operation("/api/double", "double", "Twice a number", (value,), {"Double": object_with({"is": COUNT})})

    def slices(self, query):
        return iter([JSON.message({"is": 2 * query[self.value]})])


"""
IMPORTS = "from vizd.schema.schema import COUNT\nfrom vizd.web.query import number\n"
TESTS = """\
from twisted.trial.unittest import SynchronousTestCase

from tests.support.processes.daemon import Daemon
from tests.support.sim.incidents import run
from vizd.web.routes import asyncapi


class NewTests(SynchronousTestCase):
    def test_the_endpoint(self):
        daemon = Daemon()
        self.addCleanup(daemon.kill)
        self.assertEqual(daemon.get("/api/double?value=21"), (200, {"is": 42}))
        self.assertEqual(daemon.get("/api/double?value=x")[0], 400)
        self.assertIn("/api/double", daemon.get("/api/nothing")[1]["error"]["message"])
        document = daemon.get("/api/openapi.json")[1]
        self.assertEqual(document["paths"]["/api/double"]["get"]["parameters"][0]["name"], "value")
        self.assertIn("node_count", document["components"]["schemas"]["Incident"]["required"])

    def test_the_field(self):
        [incident] = run("node-crash", 12).incidents.open_incidents()
        self.assertEqual(incident.fields(str)["node_count"], 1)
        self.assertIn("node_count", asyncapi()["components"]["schemas"]["IncidentMessage"]["required"])
"""


class NewAnswersTests(SynchronousTestCase):
    def test_an_endpoint_needs_two_source_files_and_a_field_three(self) -> None:
        tree = CopiedTree(Path(self.mktemp()))
        tree.insert("vizd/web/endpoints/incidents.py", IMPORTS + ENDPOINT, before="class CopiesEndpoint")
        tree.insert("vizd/web/routes.py", "    incidents.DoubleEndpoint,\n", before="    incidents.CopiesEndpoint")

        declared = '    node_count: Annotated[int, "the number of its nodes"] = 0\n'
        tree.insert("vizd/messages/incidents.py", declared, before="    part_of: Annotated")
        tree.insert("vizd/messages/incidents.py", "    node_count: int\n", before="    part_of: str")
        tree.insert("vizd/incidents/incident.py", "    node_count: int = 0\n", before="\n    def overlaps")
        tree.insert("vizd/incidents/describe.py", "        node_count=len(nodes),\n", before="        change=change,")

        self.assertEqual(tree.run("python", "tools/generate.py"), "docs/reference/http.md\n")
        self.assertIn("| `node_count` | the number of its nodes |", tree.read("docs/reference/http.md"))
        (tree.root / "tests/test_new.py").write_text(TESTS)
        tree.run_tests("tests.test_new")
