"""Write all files and tables that are generated from ``vizd.proto`` and from declarations in the code, and the
bundle of the built-in page:

    python tools/generate.py

It prints the paths of those that were out of date. In the documentation, a generated table follows a comment
``<!-- table: NAME -->``, with a name from ``tools/tables.py``.

It needs the ``grpcio-tools`` of the ``test`` extra. Their version is pinned there, because it decides the oldest
protobuf runtime that can load the modules. No ``_pb2_grpc`` module is generated: it would import ``norikv.viz.v1``
absolutely, which does not exist in the package.
"""

import re
import sys
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path

from grpc_tools import protoc

ROOT = Path(__file__).resolve().parents[1]
PROTO_FOLDER = ROOT / "protos"
PROTO = "norikv/viz/v1/vizd.proto"
WATCH_PROTO = "norikv/viz/watch/cluster_view.proto"
TABLE = re.compile(r"(?P<comment><!-- table: (?P<name>.+) -->\n)(?:.+\n)*")
"""A generated table: its comment, and all lines up to the next empty one."""


def generate() -> Iterator[tuple[str, str]]:
    """Yield the path and the content of each generated file but the bundle. The protobuf modules are first.

    :raises RuntimeError: protoc refused the proto file; it has printed the reason.
    """
    yield from _protobuf_modules()

    # These import the protobuf module, which may have been out of date until now.
    from tools import manual_pages, page_modules, rust_module, samples, tables
    from tools.grafana.dashboard import dashboard_json

    yield "publishers/rust/proto/vizd.proto", _read(f"protos/{PROTO}")
    yield "publishers/rust/src/event_classes.rs", rust_module.rust()
    yield "vizd/page/text/event-texts.js", page_modules.javascript()
    yield "vizd/page/text/symbols.js", page_modules.symbols()
    yield "tests/events/values.json", samples.add_missing_samples(_read("tests/events/values.json"))
    yield "docs/grafana/norikv-vizd.json", dashboard_json()
    for page in sorted(ROOT.glob("docs/**/*.md")):
        path = str(page.relative_to(ROOT))
        text, count = TABLE.subn(lambda found: found["comment"] + tables.markdown(found["name"]), _read(path))
        if count:
            yield path, text
    for name in manual_pages.PAGES:
        yield f"vizd/page/manual/{name}.html", manual_pages.html(ROOT, name)


def _protobuf_modules() -> list[tuple[str, str]]:
    with tempfile.TemporaryDirectory() as scratch:
        arguments = ["protoc", f"-I{PROTO_FOLDER}", f"--python_out={scratch}", f"--pyi_out={scratch}"]
        if protoc.main([*arguments, PROTO, WATCH_PROTO]) != 0:
            raise RuntimeError(f"protoc could not compile the files in {PROTO_FOLDER}")
        modules = sorted(Path(scratch).rglob("*_pb2.py*"))
        return [(f"vizd/wire/{path.name}", path.read_text(encoding="utf-8")) for path in modules]


def _read(path: str) -> str:
    return (ROOT / path).read_text(encoding="utf-8")


def _write_changed(files: Iterable[tuple[str, str]]) -> None:
    for path, content in files:
        if not (ROOT / path).exists() or _read(path) != content:
            (ROOT / path).write_text(content, encoding="utf-8")
            print(path)


if __name__ == "__main__":
    sys.path[0] = str(ROOT)  # The declarations of this tree, even if another tree is installed.
    from tools.page_bundle import bundle_page

    try:
        _write_changed(generate())
        _write_changed(bundle_page().items())  # Last, because some modules of the page are generated.
    except RuntimeError as why:
        sys.exit(str(why))
