"""Update all files that are generated from ``vizd.proto`` and from the catalogue of events:

    python protos/generate.py

It needs the ``grpcio-tools`` of the ``[test]`` extra. Their version is pinned there, because it decides the oldest
protobuf runtime that can load the modules. No ``_pb2_grpc`` module is generated: it would import ``norikv.viz.v1``
absolutely, which does not exist in the package.
"""

import sys
import tempfile
from pathlib import Path

from grpc_tools import protoc

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))  # The catalogue of this tree, even if another tree is installed.

# These modules do not import the protobuf module, which can be out of date here.
from vizd.events.page_module import javascript  # noqa: E402
from vizd.events.rust_module import rust  # noqa: E402
from vizd.events.samples import add_missing_samples  # noqa: E402
from vizd.events.table import markdown  # noqa: E402

PROTO_FOLDER = ROOT / "protos"
PROTO = "norikv/viz/v1/vizd.proto"
TABLE_MARKER = "<!-- python -m vizd.events.table -->\n"
"""The line before the table, which ends the page."""


def generate() -> dict[str, str]:
    """Return the content of each generated file, by its path in the tree.

    :raises RuntimeError: protoc refused the proto file; it has printed the reason.
    """
    page, samples = "docs/reference/events.md", "tests/events/values.json"
    return {
        **_protobuf_modules(),
        "publishers/rust/proto/vizd.proto": (PROTO_FOLDER / PROTO).read_text(encoding="utf-8"),
        "publishers/rust/src/event_classes.rs": rust(),
        "vizd/page/text/event-texts.js": javascript(),
        page: _text_before_table(page) + markdown(),
        samples: add_missing_samples((ROOT / samples).read_text(encoding="utf-8")),
    }


def _protobuf_modules() -> dict[str, str]:
    with tempfile.TemporaryDirectory() as scratch:
        arguments = ["protoc", f"-I{PROTO_FOLDER}", f"--python_out={scratch}", f"--pyi_out={scratch}", PROTO]
        if protoc.main(arguments) != 0:
            raise RuntimeError(f"protoc could not compile {PROTO_FOLDER / PROTO}")
        modules = sorted(Path(scratch, PROTO).parent.glob("vizd_pb2.py*"))
        return {f"vizd/wire/{path.name}": path.read_text(encoding="utf-8") for path in modules}


def _text_before_table(page: str) -> str:
    text, marker, _ = (ROOT / page).read_text(encoding="utf-8").partition(TABLE_MARKER)
    if not marker:
        raise RuntimeError(f"{page} has no line {TABLE_MARKER.strip()!r}, which is before the table")
    return text + marker


def main() -> None:
    """Write the files that are out of date, and print their paths."""
    for path, content in generate().items():
        if not (ROOT / path).exists() or (ROOT / path).read_text(encoding="utf-8") != content:
            (ROOT / path).write_text(content, encoding="utf-8")
            print(path)


if __name__ == "__main__":
    main()
