"""The examples in ``docs/howto/connecting-a-node.md`` and ``docs/howto/writing-a-publisher.md`` work."""

import re
import subprocess
from typing import Any

import grpc
from google.protobuf import json_format
from twisted.trial.unittest import SynchronousTestCase

from tests.docs import DOCS, ROOT
from tests.support.grpc.channels import close_channel
from tests.support.processes.daemon import TIMEOUT_S, Daemon
from vizd.client.connected_nodes import request_connected_nodes
from vizd.events.catalogue import KINDS
from vizd.wire.vizd_pb2 import PublishRequest, PublishResponse

CONNECTING_A_NODE = (DOCS / "howto/connecting-a-node.md").read_text()
WRITING_A_PUBLISHER = (DOCS / "howto/writing-a-publisher.md").read_text()
CRATE = ROOT / "publishers/rust"
VISIBLE_DOC_LINE = re.compile(r"^/// ?((?!# ).*\n)", re.MULTILINE)
"""A line of a Rust doc comment. In an example, rustdoc compiles the lines that start with ``# ``, but hides them."""


class RustCrate(SynchronousTestCase):
    def test_its_proto_file_is_the_same_as_the_daemons(self) -> None:
        original = ROOT / "protos/norikv/viz/v1/vizd.proto"
        copy = CRATE / "proto/vizd.proto"
        self.assertEqual(copy.read_text(), original.read_text(), f"copy {original} to {copy}")

    def test_its_stand_ins_have_the_u8_fields_of_the_catalogue(self) -> None:
        build_script = (CRATE / "stand-ins/build.rs").read_text()
        [declaration] = re.findall(r"const U8_FIELDS[^;]*;", build_script)
        listed = set(re.findall(r'"(\w+)"', declaration))
        in_catalogue = {field.name for kind in KINDS for field in kind.all_fields if field.value_type == "u8"}
        self.assertEqual(listed, in_catalogue, "update U8_FIELDS in publishers/rust/stand-ins/build.rs")

    def test_its_tests_compile_the_examples_of_the_page(self) -> None:
        blocks = re.findall(r"```rust\n(.*?)```", CONNECTING_A_NODE, re.DOTALL)
        for block, source in zip(blocks, ("src/meter.rs", "src/swim.rs"), strict=True):
            doc_lines = VISIBLE_DOC_LINE.findall((CRATE / source).read_text())
            self.assertIn(block, "".join(doc_lines))

    def test_the_page_explains_each_raft_and_swim_event(self) -> None:
        for type_name in ("Raft", "Swim"):
            _, _, after_heading = WRITING_A_PUBLISHER.partition(f"\n### {type_name}\n")
            section, _, _ = after_heading.partition("\n#")
            kinds = [kind.name for kind in KINDS if kind.type.name == type_name]
            self.assertEqual(re.findall(r"^\| `(\w+)` \|", section, re.MULTILINE), kinds)


class ConnectingANode(SynchronousTestCase):
    def setUp(self) -> None:
        self.daemon = Daemon()
        self.addCleanup(self.daemon.kill)

    def grpcurl_requests(self) -> list[PublishRequest]:
        """Return the messages of the example, after the shell has expanded them."""
        [argument] = re.findall(r"grpcurl -plaintext -d ('.*?') \\\n", WRITING_A_PUBLISHER, re.DOTALL)
        data = subprocess.check_output(["/bin/sh", "-c", f"printf %s {argument}"], text=True)
        return [json_format.Parse(line, PublishRequest()) for line in re.split(r"(?<=}})\n", data)]

    def test_the_answers_to_the_grpcurl_example_are_as_described(self) -> None:
        welcome, *acks = self.publish(self.grpcurl_requests())
        self.assertEqual(welcome.WhichOneof("message"), "welcome")
        # A window may end between the Hello and the events, and the end of the stream is answered too.
        self.assertIn(len(acks), (1, 2, 3))
        self.assertEqual([(event.seq, event.field) for event in acks[0].ack.rejected], [(2, "swim.kind")])
        self.assertEqual(acks[-1].ack.stored_through, 2)

        self.publish(self.grpcurl_requests())
        self.assertEqual([stored["event"]["type"] for stored in self.history()], ["Swim", "Swim"])
        self.assertFalse(request_connected_nodes(f"127.0.0.1:{self.daemon.grpc_port}", None, None).has_real_nodes)

    def test_the_reference_lists_the_fields_of_a_publisher_in_the_stats(self) -> None:
        publisher = self.daemon.publisher()
        self.addCleanup(publisher.close)
        _, stats = self.daemon.get("/api/stats")
        [publisher_stats] = stats["publishers"]
        reference = (DOCS / "reference/http.md").read_text()
        listed = re.findall(r"^\| `publishers\[\]\.(\w+)`", reference, re.MULTILINE)
        self.assertEqual(set(listed), publisher_stats.keys())

    def history(self) -> list[dict[str, Any]]:
        status, answer = self.daemon.get("/api/history")
        self.assertEqual(status, 200)
        return [event for batch in answer["batches"] for event in batch["events"]]

    def publish(self, requests: list[PublishRequest]) -> list[PublishResponse]:
        """Send these requests, and return all responses until the stream ends."""
        channel = grpc.insecure_channel(f"127.0.0.1:{self.daemon.grpc_port}")
        self.addCleanup(close_channel, channel)
        call = channel.stream_stream(
            "/norikv.viz.v1.VizIngestService/Publish",
            request_serializer=PublishRequest.SerializeToString,
            response_deserializer=PublishResponse.FromString,
        )
        return list(call(iter(requests), timeout=TIMEOUT_S))
