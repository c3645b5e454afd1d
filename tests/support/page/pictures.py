"""Save pictures of the page in many states, for review by a person.

    python -m tests.support.page.pictures FOLDER [--only NAME,NAME] [--minutes 2] [--firefox]

Each scene is a real daemon with a simulated cluster. Several scenes run at the same time, and after ``--minutes`` their
pictures are saved one after another. Pictures of a fault wait until the page shows one.
"""

import argparse
import contextlib
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from tests.support.page.chromium import open_page
from tests.support.page.content import PageContent
from tests.support.page.firefox import open_in_firefox
from tests.support.page.simulated_hour import write_hour
from tests.support.processes.daemon import Daemon
from tests.support.processes.simulator import Cluster
from vizd.sim.scenarios import SCENARIOS

AT_ONCE = 6
"""Scenes that run at the same time. Together they need about one core."""
TROUBLE_WITHIN_S = 150
"""The rarest scenario has its fault every two minutes."""
INTO_TROUBLE_S = 3.0
"""The time between the start of a fault and the picture, so that the curves show the fault, too."""


def _do_nothing(page: PageContent, daemon: Daemon) -> None:
    """Keep the page as it is."""


def _shows_problem(page: PageContent) -> bool:
    return not page.part("headline").startswith("All ")


def _wait_for_fault(page: PageContent, daemon: Daemon) -> None:
    # If the summary does not mention the scenario, the picture is useful, too.
    with contextlib.suppress(AssertionError):
        page.wait_for("the page shows a problem", lambda: _shows_problem(page), TROUBLE_WITHIN_S)
    time.sleep(INTO_TROUBLE_S)


def _go_to_past(page: PageContent, daemon: Daemon) -> None:
    page.press("p")
    page.wait_for("it is in the past", lambda: page.mode == "past")
    time.sleep(1.0)  # Until all data of the past is shown. The page has no sign for that.


def _open_events(page: PageContent, daemon: Daemon) -> None:
    page.press("e")
    page.wait_for("it has rows", lambda: page.text(".event-row"))


def _suspend_daemon(page: PageContent, daemon: Daemon) -> None:
    daemon.process.send_signal(signal.SIGSTOP)
    page.wait_for("it is stale", lambda: page.mode == "stale")
    time.sleep(10.0)


@dataclass(frozen=True, slots=True)
class Shot:
    """A picture of a scene. :ivar act: called before the picture."""

    name: str
    width: int = 1440
    height: int = 900
    scheme: str = "dark"
    path: str = ""
    act: Callable[[PageContent, Daemon], None] = _do_nothing


@dataclass(frozen=True, slots=True)
class Scene:
    """A daemon and its cluster.

    :ivar cluster: options of the simulation; ``None`` for no nodes.
    :ivar has_history: whether the daemon has already stored almost an hour of events.
    """

    name: str
    cluster: Sequence[str] | None
    shots: Sequence[Shot] = (Shot("dark"),)
    has_history: bool = False


LOOKS = (
    Shot("dark"),
    Shot("light", scheme="light"),
    Shot("390", width=390, height=844),
    Shot("390-light", width=390, height=844, scheme="light"),
    Shot("1024", width=1024, height=768),
    Shot("2560", width=2560, height=1440),
    Shot("wall", width=1920, height=1080, path="?wall"),
)
FAULT_LOOKS = (
    Shot("dark", path="?window=1", act=_wait_for_fault),
    Shot("light", path="?window=1", scheme="light", act=_wait_for_fault),
    Shot("node", path="?node=1"),
    Shot("shard", path="?shard=0"),
    Shot("heat", path="?view=heat"),
)
USUAL = ("--nodes=5", "--shards=24", "--rate=500")
SCENES = [
    Scene("healthy", (*USUAL, "--scenario=healthy"), LOOKS),
    *(Scene(name, (*USUAL, f"--scenario={name}"), FAULT_LOOKS) for name in SCENARIOS if name != "healthy"),
    Scene("past", (*USUAL, "--scenario=node-crash"), [replace(look, act=_go_to_past) for look in LOOKS[:3]]),
    Scene("hour", (*USUAL, "--scenario=node-crash"), [replace(look, act=_wait_for_fault) for look in LOOKS], True),
    Scene("events", USUAL, [replace(look, act=_open_events) for look in LOOKS[:5]]),
    Scene("empty", None, LOOKS[:3]),
    Scene("small", ("--nodes=3", "--shards=8", "--rate=300")),
    Scene("rows-of-44", ("--nodes=9", "--shards=96", "--rate=500")),
    Scene(
        "large",
        ("--nodes=100", "--shards=1024", "--rate=5000", "--scenario=partition"),
        [replace(look, act=_wait_for_fault) for look in LOOKS],
    ),
    Scene("today", (*USUAL, "--as-of-today"), LOOKS[:3]),
    # This scene has to be the last one, because its daemon stays suspended.
    Scene("stale", (*USUAL, "--scenario=healthy"), [Shot("dark", act=_suspend_daemon)]),
]


@contextlib.contextmanager
def run_scene(scene: Scene) -> Iterator[Daemon]:
    """Run the daemon and the cluster of a scene."""
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        if scene.has_history:
            write_hour(directory)
        daemon = Daemon("--data-dir", str(directory)) if scene.has_history else Daemon()
        stack.callback(daemon.kill)
        if scene.cluster is not None:
            stack.callback(Cluster(daemon.grpc_port, *scene.cluster).stop)
        yield daemon


def save_picture(shot: Shot, daemon: Daemon, file: Path, open_url: Callable[..., PageContent]) -> list[str]:
    """Save a picture, and return the console errors of the page."""
    page = open_url(f"http://127.0.0.1:{daemon.http_port}/{shot.path}", shot.width, shot.height, shot.scheme)
    with contextlib.closing(page):
        if shot.name != "wall":
            page.wait_for("it shows nodes, or that there are none", lambda: page.mode == "empty" or page.has_data)
        shot.act(page, daemon)
        time.sleep(1.0)  # The strips are drawn once a second.
        file.write_bytes(page.picture())
        return page.complaints()


def save_pictures(
    scenes: Sequence[Scene], minutes: float, folder: Path, open_url: Callable[..., PageContent] = open_page
) -> bool:
    """Run ``scenes`` at the same time and save their pictures. Return whether a page had console errors."""
    complained = False
    with contextlib.ExitStack() as stack:
        daemons = [stack.enter_context(run_scene(scene)) for scene in scenes]
        time.sleep(minutes * 60)
        for scene, daemon in zip(scenes, daemons, strict=True):
            for shot in scene.shots:
                file = folder / f"{scene.name}-{shot.name}.png"
                complaints = save_picture(shot, daemon, file, open_url)
                complained |= bool(complaints)
                print(file, *complaints, sep="\n    ", flush=True)  # noqa: T201
    return complained


def main() -> int:
    """Save the pictures. Return 1 if a page had console errors, otherwise 0."""
    parser = argparse.ArgumentParser(prog="python -m tests.support.page.pictures", description=__doc__.splitlines()[0])
    parser.add_argument("folder", type=Path)
    parser.add_argument("--only", help=", ".join(scene.name for scene in SCENES))
    parser.add_argument("--minutes", type=float, default=2, help="minutes before the pictures (%(default)s)")
    parser.add_argument("--firefox", action="store_true", help="take the pictures in Firefox instead of Chromium")
    options = parser.parse_args()
    open_url = open_in_firefox if options.firefox else open_page
    wanted = options.only and options.only.split(",")
    names = {scene.name for scene in SCENES}
    if unknown := set(wanted or ()) - names:
        parser.error(f"--only: unknown scenes {', '.join(sorted(unknown))}; the scenes are {', '.join(sorted(names))}")
    scenes = [scene for scene in SCENES if not wanted or scene.name in wanted]
    options.folder.mkdir(parents=True, exist_ok=True)
    complained = False
    for first in range(0, len(scenes), AT_ONCE):
        complained |= save_pictures(scenes[first : first + AT_ONCE], options.minutes, options.folder, open_url)
    return int(complained)


if __name__ == "__main__":
    sys.exit(main())
