"""The base classes of all rules, and the types with which a rule declares its thresholds, sentences and advice.

A rule receives the events of its ``kinds``, the marks (the log's notes on the streams of publishers), the changes of
nodes, shards and spans, and a call in each second. It reports to its ``cases`` for which subjects its condition holds.
It has no clock, and does not open findings itself. ``rules/two_processes.py`` is a short example.
"""

from collections.abc import Container, Hashable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, NamedTuple

from vizd.diagnosis.findings.cases import Cases
from vizd.diagnosis.findings.finding import FindingStore
from vizd.diagnosis.findings.recurrence import Recurrence
from vizd.diagnosis.findings.thresholds import Thresholds
from vizd.diagnosis.findings.traits import Traits
from vizd.diagnosis.verdicts.cluster import Cluster
from vizd.diagnosis.verdicts.event import Event
from vizd.diagnosis.verdicts.status import NodeStatus, ShardStatus
from vizd.diagnosis.verdicts.storage.spans import SpanChange
from vizd.eventlog.marks import PublisherMark
from vizd.state.snapshots import CopiedDict

__all__ = [
    "Guidance",
    "NodeRule",
    "Rule",
    "Subjects",
    "Suspect",
    "Threshold",
    "Wording",
    "after_s",
    "is_engine_stopped",
]


class Subjects[K: Hashable, V](CopiedDict[K, V]):
    """What a rule remembers about each subject, in the order of the ``set_newest`` calls.

    It is saved in the keyframes, and so survives a restart.

    :cvar MAX: the most entries: four for each of the 30,720 engines of 10,240 shards, because a rule can have one for
        each level. Beyond it the oldest is removed.
    """

    MAX = 125_000

    def set_newest(self, key: K, value: V) -> None:
        """Set a value, and make it the newest entry."""
        # Without the removal, the key would keep its old place in the order.
        self.pop(key, None)
        self[key] = value
        if len(self) > self.MAX:
            oldest = next(iter(self))
            del self[oldest]


@dataclass(frozen=True, slots=True)
class Threshold:
    """A number of a rule that users can configure.

    :ivar name: its key in the file of ``--insight-config``. The name of a duration ends with its unit.
    :ivar default: its value if the file does not set it.
    :ivar minimum: the lowest value that the file may set.
    :ivar maximum: the highest value that the file may set.
    :ivar meaning: a short description, for the table in ``docs/reference/insight.md``.
    """

    name: str
    default: int
    minimum: int
    maximum: int
    meaning: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Wording:
    """The clauses for the incidents of a rule, without a capital letter and a full stop.

    An incident can have several problems of the rule, so a clause is a template with these placeholders:

    - ``{node}``, ``{shard}`` and ``{engine}`` name the subjects, such as "node 2" or "nodes 2 and 3".
    - ``[is|are]`` has the words for one subject, and for several.
    - ``<in {time}|>`` has two forms. The first uses the ``values`` that the rule has reported with its condition. The
      second, here empty, is for problems that lack these values, or have different ones.

    :ivar title: the title of the incident while the problem lasts.
    :ivar ended: the title after the problem has ended.
    :ivar rest: the sentence after ``title``; empty: none.
    :ivar rest_of_each: replaces ``rest`` if the problems have different values. It is filled in for each one.
    :ivar ended_rest: the sentence after ``ended``; empty: none.
    :ivar began: the line in the history of an incident for the start of the problem; empty: the same as ``ended``.
    :ivar over: the line for an end that the rule has reported with ``Cases.end_condition``; empty: none.
    :ivar expired: the line for the last report of a problem that was not reported again; empty: none.
    """

    title: str
    ended: str
    rest: str = ""
    rest_of_each: str = ""
    ended_rest: str = ""
    began: str = ""
    over: str = ""
    expired: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Guidance:
    """The advice for the incidents of a rule, as whole sentences that start with a verb.

    They have the placeholders of ``Wording``, ``{since}`` for the start of the problem, and ``{until}`` for its end.

    :ivar action: what to do while the problem lasts.
    :ivar check: where to look for the cause. It is also shown after the end, so it must be true then.
    :ivar check_without_loss: replaces ``check`` if a recovery has shown that no writes are lost.
    :ivar event_types: types of events, such as ``lsm,compaction``. The incident shows ``check`` with a command that
        lists the events of these types around ``{since}``.
    """

    action: str
    check: str
    check_without_loss: str = ""
    event_types: str = ""


class Suspect(NamedTuple):
    """A subject that has no case yet. ``since_ms`` is when its fault may have begun, and ``detail`` a sentence."""

    subject: dict[str, Any]
    since_ms: int
    detail: str


def after_s(default: int) -> Threshold:
    """Return the threshold for how long the condition must hold before a finding opens."""
    meaning = "seconds for which the condition must hold"
    return Threshold("after_s", default, minimum=0, maximum=3_600, meaning=meaning)


class Rule:
    """The base class of all rules.

    :cvar name: the name of the rule in findings, in answers and in the file of thresholds.
    :cvar severity: one of ``finding.SEVERITIES``.
    :cvar symbol: one of the symbols in ``vizd/page/index.html``, such as ``noleader``, ``suspect`` or ``limit``.
    :cvar traits: how its problems become incidents.
    :cvar wording: the sentences of its incidents.
    :cvar advice: what to do about them. ``docs/howto/runbook.md`` has more, in a section with the name of the rule.
    :cvar opens_when: when a finding opens, for the table in ``docs/reference/insight.md``.
    :cvar closes_when: when it closes, for the same table. It leaves out what holds for each ``NodeRule``.
    :cvar limitations: what the rule can't find, or may get wrong, for the same table.
    :cvar kinds: the kinds of events that ``process_event`` receives.
    :cvar inputs: the rule is reported as having no data until one of these has occurred: a kind or type of events,
        ``Hello`` for any stream of a node, or ``sent_ms`` for a message with the node's time.
    :cvar thresholds: what users can configure. ``after_s`` is how long the condition must hold before a finding opens.
    :cvar closes_after_ms: how long after the end of the condition a finding closes.
    :cvar adds_up: a condition that returns is one fault, see ``Recurrence``.
    :cvar is_momentary: its condition is an event, or a count of recent events. A finding stays open after the last one
        only so that it is seen.
    :cvar dated_late_ms: the fault of a case can have begun up to this long before the ``since_ms`` of that case.
    :cvar named_after_ms: the summary of the cluster names a case that has lasted this long, before its finding opens;
        ``None``: it waits for the finding.
    :cvar stops_engine: while the rule has a finding about an engine, that replica does not count for a majority.
    :ivar cluster: the time of the log, and the verdicts about nodes and shards.
    :ivar findings: those of all rules. A rule may read them, and changes its own only through ``cases``.
    :ivar threshold_values: the configured or default value of each of its ``thresholds``, by name.
    :ivar configured_values: only those that the operator has set.
    :ivar cases: receives the reports of the rule.
    :ivar subjects_by_name: all results of ``create_subjects``, for the keyframes.
    """

    name: ClassVar[str]
    severity: ClassVar[str]
    symbol: ClassVar[str]
    traits: ClassVar[Traits] = Traits()
    wording: ClassVar[Wording]
    advice: ClassVar[Guidance]
    opens_when: ClassVar[str]
    closes_when: ClassVar[str]
    limitations: ClassVar[str]
    kinds: ClassVar[tuple[str, ...]] = ()
    inputs: ClassVar[tuple[str, ...]]
    thresholds: ClassVar[tuple[Threshold, ...]] = ()
    closes_after_ms: ClassVar[int] = 0
    adds_up: ClassVar[bool] = False
    is_momentary: ClassVar[bool] = False
    dated_late_ms: ClassVar[int] = 0
    named_after_ms: ClassVar[int | None] = None
    stops_engine: ClassVar[bool] = False

    def __init__(self, cluster: Cluster, store: FindingStore, thresholds: Thresholds) -> None:
        """
        :param store: receives each version of the rule's findings.
        """
        self.cluster = cluster
        self.findings = store
        self.threshold_values = self.values_in(thresholds)
        self.configured_values = thresholds.values_by_rule.get(self.name, {})
        self.subjects_by_name: dict[str, Subjects[Any, Any]] = {}
        recurrences = self.create_subjects("recurrences", tuple[str, Recurrence]) if self.adds_up else None
        self.cases = Cases(
            rule=self.name,
            severity=self.severity,
            cluster=cluster,
            store=store,
            opens_after_ms=self.threshold_values.get("after_s", 0) * 1_000,
            closes_after_ms=self.closes_after_ms,
            recurrences=recurrences,
        )
        self.prepare_subjects()

    @classmethod
    def values_in(cls, thresholds: Thresholds) -> Mapping[str, int]:
        """Return the configured or default value of each of its thresholds, by name."""
        configured = thresholds.values_by_rule.get(cls.name, {})
        return {threshold.name: configured.get(threshold.name, threshold.default) for threshold in cls.thresholds}

    @property
    def is_truncated(self) -> bool:
        """Whether findings may be missing, because the rule has as many cases or subjects as it can keep."""
        return self.cases.is_truncated or any(len(each) >= each.MAX for each in self.subjects_by_name.values())

    @staticmethod
    def shows_failed_writes(values: Mapping[str, str]) -> bool:
        """Return whether a problem with these values shows that writes have failed, and not only that they may."""
        return False

    def prepare_subjects(self) -> None:
        """Create what the rule remembers between windows, with ``create_subjects``. Nothing else survives a restart."""

    def create_subjects(self, name: str, entry_type: Any) -> Subjects[Any, Any]:
        """Return an empty ``Subjects``, and register it for the keyframes.

        :param name: identifies the result within the rule. Keyframes contain the name, so it must never change.
        :param entry_type: the type of a key with its value, such as ``tuple[int, str]``, for decoding keyframes.
        """
        subjects: Subjects[Any, Any] = Subjects(entry_type)
        self.subjects_by_name[name] = subjects
        return subjects

    @staticmethod
    def outlasts_simulation(values: Mapping[str, str]) -> bool:
        """Return whether a problem with these values is real even if all members are simulated."""
        return False

    def forget_simulation(self) -> None:
        """Close the findings about a simulation that was the whole cluster, and drop all that the rule remembers."""
        for case in list(self.cases.by_key.values()):
            if not self.outlasts_simulation(case.values):
                self.cases.close_case(case.subject, may_return=False)
        for subjects in self.subjects_by_name.values():
            # ``clear`` would not protect a keyframe that is being written.
            for key in list(subjects):
                del subjects[key]

    def suspects(self) -> Iterable[Suspect]:
        """Return the subjects that the rule examines, and for which it may soon report its condition."""
        return ()

    def is_idle(self, kinds: Container[str]) -> bool:
        """Return whether the rule needs none of its events in this window, so that they need not be decoded.

        The rule may still get events that another rule needs.

        :param kinds: the full names of the kinds that occur in the window, such as ``Lsm.L0Stall``.
        """
        return False

    def process_event(self, event: Event) -> None:
        """Process an event of one of ``kinds``.

        Of ``Lsm.L0Stall`` and ``Lsm.WritePressureUpdate``, a rule gets only the newest of each engine in a window.
        """

    def process_span(self, change: SpanChange) -> None:
        """Process a change of a flush or a compaction, before the marks and events of its window."""

    def process_mark(self, mark: PublisherMark) -> None:
        """Process a mark about a node, before the events that belong to it."""

    def process_node_status(self, status: NodeStatus) -> None:
        """Process a new status of a node, at the end of a window."""

    def process_shard_status(self, status: ShardStatus) -> None:
        """Process a new status of a shard, at the end of a window."""

    def process_node_end(self, node: int, reason: str) -> None:
        """Process that the stream, the process or the membership of a node has ended.

        :param reason: ``disconnected``, ``restarted``, ``dead``, ``left`` or ``forgotten``. After ``disconnected``, the
            process may still run.
        """

    def process_second(self) -> None:
        """Process the passing of time, at the end of each window that starts a new second."""


def is_engine_stopped(rules: Iterable[Rule], node: int, shard: int) -> bool:
    """Return whether a rule with ``stops_engine`` has a current problem of an engine."""
    engine = {"node": node, "shard": shard}
    return any(rule.stops_engine and rule.cases.is_current_problem(engine) for rule in rules)


class NodeRule(Rule):
    """A rule about what a running node does. Its findings close when the node disconnects, restarts, leaves or dies.

    If the daemon itself has ended the stream, they pause instead.
    """

    def process_node_end(self, node: int, reason: str) -> None:
        self.cases.close_cases_of_node(node, may_pause=reason == "disconnected")
