"""An idle node that publishes, and whose HTTP port answers as that of NoriKV does.

    python idle_node.py NAME GRPC_TARGET

It opens shard 0 at its start, and each other one at its first request. These files of its directory belong to it:

    leader       the term, and the name of the node that leads all shards
    NAME.port    its HTTP port
    NAME.open    the shards that it opens at its start too; it deletes this file
    NAME.broken  the shards that it fails to open
    NAME.pid     is written, and so is NAME.reads: the shard of each read, and how many reads were pending
"""

import json
import os
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

from vizd.client.publisher import Publisher
from vizd.opener.keys import shard_of
from vizd.wire.vizd_pb2 import VizEvent

TOTAL_SHARDS = 1_024
_OPENING_S = 0.2


def _numbers(path: Path) -> set[int]:
    return set(map(int, path.read_text().split())) if path.exists() else set()


def _term_and_leader() -> list[str]:
    return Path("leader").read_text().split()


def _serve(name: str, opened: set[int]) -> None:
    pending: set[object] = set()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if self.path == "/health":
                self.answer(200, json.dumps({"status": "healthy", "node_id": name, "total_shards": TOTAL_SHARDS}))
            elif self.path.startswith("/kv/"):
                self.answer(*self.read(shard_of(self.path.removeprefix("/kv/"), TOTAL_SHARDS)))
            else:
                self.answer(404, "")

        def read(self, shard: int) -> tuple[int, str]:
            pending.add(self)
            with Path(f"{name}.reads").open("a") as reads:
                reads.write(f"{shard} {len(pending)}\n")
            time.sleep(_OPENING_S)
            pending.remove(self)
            opened.update({shard} - _numbers(Path(f"{name}.broken")))
            is_served = shard in opened and _term_and_leader()[1] == name
            return (404, "Key not found") if is_served else (503, "NOT_LEADER")

        def answer(self, status: int, body: str) -> None:
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

    [port] = _numbers(Path(f"{name}.port"))
    Thread(target=ThreadingHTTPServer(("127.0.0.1", port), Handler).serve_forever, daemon=True).start()


def _run(name: str, target: str) -> None:
    node = int(name[-1])
    Path(f"{name}.pid").write_text(str(os.getpid()))
    opened = {0, *_numbers(Path(f"{name}.open"))}
    Path(f"{name}.open").unlink(missing_ok=True)
    publisher = Publisher(target, node, name, voters=3)
    publisher.start()
    _serve(name, opened)
    reported: set[int] = set()
    announced_term = None
    while True:
        now_ms = time.time_ns() // 1_000_000
        for shard in opened.copy() - reported:
            reported.add(shard)
            publisher.emit(VizEvent(ts_ms=now_ms, owner_shard=shard, lsm={"node": node, "write_pressure_update": {}}))
        term, leader = _term_and_leader()
        if leader == name and announced_term != term:
            announced_term = term
            for shard in reported:
                elected = {"shard": shard, "term": int(term), "leader_elected": {"node": node}}
                publisher.emit(VizEvent(ts_ms=now_ms, raft=elected))
        time.sleep(0.1)


if __name__ == "__main__":
    _run(*sys.argv[1:])
