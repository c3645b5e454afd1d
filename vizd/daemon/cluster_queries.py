"""Answers the questions of operators and watchers about the members of the cluster.

The answers come from the folds, the objects that compute their results from the stored windows. So they are out of date
during a stall, when the log stores nothing.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace

from vizd.actions.members import ClusterMember
from vizd.diagnosis.verdicts.labels import contrasting_names
from vizd.eventlog.interfaces import Stall
from vizd.eventlog.marks import PublisherId
from vizd.folds import Folds
from vizd.ingest.errors import CallError
from vizd.ingest.registry import Registry

__all__ = ["ClusterQueries"]


@dataclass(frozen=True, slots=True)
class ClusterQueries:
    """The answers of one daemon.

    :ivar folds: what has been computed from the stored windows.
    :ivar registry: the open streams of nodes.
    :ivar current_stall: returns why the log stores nothing at present, or ``None``.
    :ivar wall_ms: the wall clock, in milliseconds since the Unix epoch.
    """

    folds: Folds
    registry: Registry
    current_stall: Callable[[], Stall | None]
    wall_ms: Callable[[], int]

    def list_members(self) -> list[ClusterMember]:
        """Return the members of the cluster.

        :raises CallError: during a stall.
        """
        stall_text = self.stall_text()
        if stall_text is not None:
            raise CallError("UNAVAILABLE", stall_text)
        return self.stored_members()

    def describe_members(self) -> list[ClusterMember]:
        """Return the members for a watcher. During a stall, bring them up to date from the open streams.

        A watcher that gets no answer can't publish for any node, and the log would later show an outage.

        Use this method only if no other daemon writes to the log: the streams of another daemon are not known here.
        """
        if self.current_stall() is None:
            return self.stored_members()
        since_last_window_ms = max(0, self.wall_ms() - self.folds.cluster.time.now_ms)
        members = []
        for member in self.stored_members():
            stream = self.registry.streams.get(member.publisher.node)
            if stream is not None and not stream.silent:
                members.append(ClusterMember(stream.known.publisher, member.label, is_talking=True, heard_ms_ago=0))
            # A member without a talking stream is left out if it has never published.
            elif member.heard_ms_ago is not None:
                heard_ms_ago = member.heard_ms_ago + since_last_window_ms
                members.append(replace(member, is_talking=False, heard_ms_ago=heard_ms_ago))
        return members

    def has_real_nodes(self) -> bool:
        """Return whether a real node, or a watcher in its name, has published to the log."""
        return bool(self.folds.publishers.real_nodes())

    def stall_text(self) -> str | None:
        """Return a message if the log stores nothing; else ``None``."""
        stall = self.current_stall()
        return None if stall is None else f"the log stores nothing at the moment: {stall.reason}"

    def stored_members(self) -> list[ClusterMember]:
        """Return the members as of the newest stored window."""
        cluster = self.folds.cluster
        members = []
        for node, status in cluster.statuses.nodes.items():
            heard_ms_ago = None
            if node not in cluster.members.unpublished:
                evidence = cluster.members[node]
                # The first connect of its process counts as hearing from it.
                last_heard_ms = max(evidence.heard_ms, evidence.process_ms)
                heard_ms_ago = cluster.time.now_ms - last_heard_ms
            displaced = None
            if former_process := cluster.members.contests.displaced_process(node):
                label, _ = contrasting_names(node, former_process.name, status.name)
                displaced = ClusterMember(former_process, label, is_talking=False, is_displaced=True)
            elif cluster.members.deaths.is_displaced(node):
                former_process = PublisherId(node, status.name or "", cluster.members.deaths.by_node[node].incarnation)
                displaced = ClusterMember(former_process, status.label, is_talking=False, is_displaced=True)
            incarnation = cluster.members.incarnation(node) or 0
            member = ClusterMember(
                publisher=PublisherId(node, status.name or "", incarnation),
                label=status.label,
                is_talking=cluster.members.is_talking(node),
                heard_ms_ago=heard_ms_ago,
                displaced=displaced,
            )
            members.append(member)
        return members
