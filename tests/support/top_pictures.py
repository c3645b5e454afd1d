"""``python -m tests.support.top_pictures FOLDER``: draw ``vizctl top`` as SVG during a replayed incident."""

import asyncio
import io
import re
import sys
from pathlib import Path

from rich.console import Console

from tests.support.paths import NODE_CRASH
from tests.support.processes.daemon import Daemon
from vizd.cli.options import CommonOptions
from vizd.cli.top.run import Top
from vizd.client.subscription import Subscription

SIZES = {"top": (150, 36), "top-narrow": (60, 30)}


async def draw(daemon: Daemon, folder: Path) -> None:
    """Draw the screen shortly after a node has died."""
    asked = CommonOptions(url=f"http://127.0.0.1:{daemon.http_port}")
    consoles = {
        name: Console(file=io.StringIO(), record=True, width=size[0], height=size[1], force_terminal=True)
        for name, size in SIZES.items()
    }
    tops = {name: Top(asked, console, is_live=True) for name, console in consoles.items()}
    async with asked.api() as api, asked.subscriber(Subscription(findings=True, incidents=True)) as stream:
        first, *others = tops.values()
        for other in others:
            other.model = first.model
        listening = asyncio.create_task(first.read_stream(stream))
        while not any(each.rule == "node-dead" for each in first.model.open_findings):  # noqa: ASYNC110
            await asyncio.sleep(0.1)
        await asyncio.sleep(2.0)
        for read in (first.read_statuses, first.read_nodes, first.read_compactions, first.read_shards):
            await read(api)
        listening.cancel()
    for name, console in consoles.items():
        console.print(tops[name].render(), end="")
        # Remove the web fonts, so that the pictures load nothing from other sites.
        text = re.sub(r"@font-face \{.*?\}", "", console.export_svg(title="vizctl top"), flags=re.DOTALL)
        (folder / f"{name}.svg").write_text(re.sub(r"(?m)^ +$\n", "", text), encoding="utf-8")


def main() -> None:
    """Draw all pictures."""
    daemon = Daemon("--demo-file", str(NODE_CRASH))
    try:
        asyncio.run(draw(daemon, Path(sys.argv[1])))
    finally:
        daemon.kill()


if __name__ == "__main__":
    main()
