"""Cuts a story at random instants, and lets ``check`` judge each part as a test run: as a daemon, and as a file."""

from dataclasses import dataclass, field
from random import Random
from typing import NamedTuple

from tests.support.sim.checks import LiveCheck, check_file
from tests.support.stories.draw import draw_story
from tests.support.stories.outcome import Outcome
from tests.support.stories.play import Player
from tests.support.stories.story import Fault, Kind, Story
from tests.support.web.served_log import exported, serve_file
from vizd.messages.runs import RunResult

_OF_TWINS = ("node-displaced", "two-processes")
RULES_OF_FAULTS = {
    Kind.CRASH: ("node-dead",),
    Kind.FREEZE: ("node-dead",),
    Kind.PARTITION: ("node-suspected", "swim-flapping"),
    Kind.REPLACEMENT: ("node-dead",),
    Kind.RESTART_LOOP: ("restart-loop",),
    Kind.FAILING_START: ("start-failing", "restart-loop"),
    Kind.HANGING_START: ("start-failing",),
    Kind.TAKEOVER: _OF_TWINS,
    Kind.TWIN: _OF_TWINS,
    Kind.WOKEN_PROCESS: _OF_TWINS,
    Kind.BRIEF_TWIN: ("two-processes",),
    Kind.HANGING_DISK: ("disk-hanging", "fsync-stopped", "writes-overdue"),
    Kind.FULL_DISK: ("disk-full", "disk-running-out", "disk-nearly-full"),
    Kind.SLOW_DISK: ("fsync-slow",),
    Kind.STALL: ("stall-without-compaction", "writes-overdue", "write-pressure"),
    Kind.SLOW_FLUSHES: ("flush-unfinished",),
    Kind.FAILED_FLUSH: ("flush-unfinished",),
    Kind.LOST_WRITE: ("writes-lost",),
    Kind.LEAVE: (),
}
"""What the author of a test with such a fault gives to ``--allow``."""
_CUTS_PER_STORY = 2
_AFTER_LAST_CUT_S = 30
"""The truth needs the length of an outage that has begun before a cut."""


class Allowance(NamedTuple):
    """One ``--allow``."""

    rule: str
    node: int | None = None

    def __str__(self) -> str:
        return self.rule if self.node is None else f"{self.rule}:{self.node}"


@dataclass
class CutRun:
    """The story from its start to ``end_s``, with some allowances.

    :ivar live: its check with the daemon, which has no result if the daemon has stopped meanwhile.
    :ivar has_leaders: all shards had elected a leader by then.
    """

    end_s: float
    allowed: frozenset[Allowance]
    live: LiveCheck
    of_file: RunResult
    has_leaders: bool


@dataclass
class CutStory:
    """:ivar files: the export at each cut, by its time."""

    story: Story
    outcome: Outcome
    runs: list[CutRun] = field(default_factory=list)
    files: dict[float, bytes] = field(default_factory=dict)


def draw_test(seed: int) -> Story:
    """Return a healthy story, one with a restart within a second, or one of ``draw_story``."""
    rng = Random(f"test {seed}")
    story = Story(seed, nodes=rng.choice((3, 3, 5)), faults=(), has_swim=rng.random() < 0.8)
    share = rng.random()
    if share < 0.3:
        return story
    if share < 0.45:
        at_s = rng.randint(5, 40)
        crash = Fault(Kind.CRASH, at_s, {rng.randint(1, story.nodes): at_s + rng.choice((0.5, 1))})
        return Story(seed, story.nodes, (crash,), has_swim=story.has_swim)
    return draw_story(seed)


def play_cuts(story: Story) -> CutStory:
    return _CutPlayer(story).play_cuts()


class _CutPlayer(Player):
    def __init__(self, story: Story) -> None:
        super().__init__(story, receivers=())
        self._cut = CutStory(story, self._outcome)
        self._dice = Random(f"cuts {story.seed}")
        self._running: list[LiveCheck] = []
        self._has_leaders = False

    def play_cuts(self) -> CutStory:
        cuts_s = sorted({self._draw_cut_s() for _ in range(_CUTS_PER_STORY)})
        for cut_s in cuts_s:
            self._play_until(cut_s)
            if self._is_running:
                self._check()
        while self._running:
            self._step()
        if self._story.faults:
            self._play_until(cuts_s[-1] + _AFTER_LAST_CUT_S)
        if not self.loop.is_closed():
            self.end()
        for shard in list(self._stopped_since_s):
            self._end_stop(shard)
        return self._cut

    def _draw_cut_s(self) -> float:
        """Return an instant that is often just after the start of a fault, where a judgement is hardest."""
        if not self._story.faults:
            return self._dice.randint(2, 80) / 2
        fault = self._dice.choice(self._story.faults)
        longest_s = self._dice.choice((15, fault.span.length_s + 30))
        return fault.at_s + self._dice.randint(1, round(2 * longest_s)) / 2

    def _check(self) -> None:
        content = self._cut.files[self._now_s] = exported(self.log, self.folds)
        file = serve_file(content)
        for allowed in self._draw_allowances():
            query = f"expect_nodes={self._story.nodes}&allow={','.join(map(str, allowed))}"
            live = LiveCheck(self, query)
            self._running.append(live)
            self._cut.runs.append(CutRun(self._now_s, allowed, live, check_file(file, query), self._has_leaders))

    def _draw_allowances(self) -> list[frozenset[Allowance]]:
        """Return none, those of some faults for their nodes alone, and those of all faults so far."""
        begun = [fault for fault in self._story.faults if fault.at_s < self._now_s]
        chosen = [fault for fault in begun if self._dice.random() < 0.5]
        members = self.folds.cluster.statuses.nodes
        of_some = frozenset(
            Allowance(rule, node)
            for fault in chosen
            for rule in RULES_OF_FAULTS[fault.kind]
            for node in fault.nodes & members.keys()
        )
        of_all = frozenset(Allowance(rule) for fault in begun for rule in RULES_OF_FAULTS[fault.kind])
        return list(dict.fromkeys((frozenset(), of_some, of_all)))

    def _step(self) -> None:
        folds = self.folds
        super()._step()
        self._has_leaders |= not self._stopped_since_s
        if self.folds is not folds or self.loop.is_closed():
            # The request has ended with its daemon.
            self._running.clear()
        elif self._is_running:
            for live in self._running:
                live.advance()
            self._running = [live for live in self._running if live.result is None]
