"""How long NoriKV takes for what the diagnosis waits for. The times come from recordings of real clusters.

Some have a usual value, the longest one seen, and a limit with a margin. Use the usual one to guess when something
began, and the limit to conclude that something has not happened. What the daemon itself allows is beside its code.
"""

# Swim. The nodes first suspect one that has failed, and later confirm it as dead.

USUAL_SUSPECTING_MS = 3_000
"""A node is usually suspected about this long after its failure."""
LONGEST_SUSPECTING_MS = 6_000
"""The longest time from a failure to its suspicion in the recordings."""
MAX_SUSPECTING_MS = 10_000
"""A node that Swim probes, and has not suspected after this time, has not failed."""
USUAL_CONFIRMING_MS = 5_000
"""The time from a suspicion to its confirmation."""
MAX_CONFIRMING_MS = 10_000
"""A later confirmation does not belong to that suspicion."""
GOSSIP_MS = 2_000
"""Other nodes repeat a suspicion for up to this time after the first one has withdrawn it."""
HEALING_MS = 6_000
"""When a confirmed node is back, the reports contradict each other for up to this time."""

# Elections.

ORDINARY_ELECTION_MS = 3_000
"""The time for an election after a leader has failed. Clients wait for it."""
RESTART_ELECTION_MS = 7_000
"""The time for an election after the leader has restarted. The others first have to miss its heartbeats."""
FIRST_ELECTION_MS = 15_000
"""The time for the first election of a shard. Its nodes may start in turn, or may be about to report an old one."""

# Starts and engines.

MAX_START_MS = 60_000
"""A publisher can connect long before the Swim of its process starts: in a recording, 38 s before."""
CATCHING_UP_MS = 20_000
"""A restarted node that reaches the others has caught up after this time. In a recording, it has needed 15 s."""
ENGINE_REPORT_MS = 10_000
"""Each open engine reports its write pressure at this interval, even if it is idle."""
