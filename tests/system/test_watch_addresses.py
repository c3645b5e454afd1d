"""Watched nodes that move, and addresses that lead to other nodes than were meant."""

import tempfile
from collections.abc import Mapping
from dataclasses import replace
from itertools import cycle
from typing import Any

from tests.support.processes.daemon import Daemon
from tests.support.processes.shared_case import SharedCase
from tests.support.watch.answers import events, open_troubles, statuses, wait_for_stream
from tests.support.watch.server import NodeServer
from vizd.watch.address import NodeAddress
from vizd.watch.node_number import node_number
from vizd.watch.watcher import Watcher

NAMES = ("db-1", "db-2", "db-3")


def verdicts(daemon: Daemon) -> dict[str, str]:
    return {name: each["verdict"] for name, each in statuses(daemon, "name").items()}


def incidents(daemon: Daemon) -> list[Any]:
    found: list[Any] = daemon.get("/api/incidents")[1]["incidents"]
    return found


def refusals(daemon: Daemon) -> list[str]:
    """Return the findings about closed ports. On a busy machine, a daemon can also report that it is slow itself."""
    details = [each["detail"] for each in daemon.get("/api/insight")[1]["findings"]]
    return [each for each in details if "refuses connections" in each]


def reported_alive(daemon: Daemon) -> set[int]:
    return {each["node"] for each in events(daemon, "swim") if each["event"]["data"]["kind"] == "Alive"}


def advice(daemon: Daemon) -> str:
    return " ".join(each["text"] for incident in incidents(daemon) for each in incident["advice"])


class AddressTests(SharedCase):
    def node(self, name: str, peers: tuple[str, ...] = NAMES, address: NodeAddress | None = None) -> NodeServer:
        """Start a node. The first one of its peers leads shard 0 and shard 11, which has no term."""
        node = NodeServer(name)
        node.address = address or node.address
        others = {each: "follower" for each in peers if each != name}
        node.describe(dict.fromkeys((0, 11), name == peers[0]), 100_000, others)
        self.addCleanup(node.stop)
        return node.start()

    def alone(self, *options: str) -> Daemon:
        daemon = Daemon(*options)
        self.addCleanup(daemon.kill)
        return daemon

    def watch(self, daemon: Daemon, entry: NodeAddress, addresses: Mapping[str, list[str]]) -> None:
        """Watch a name that resolves as ``addresses`` says at each moment."""

        async def resolve(host: str) -> list[str]:
            return list(addresses[host])

        watcher = Watcher([entry], f"127.0.0.1:{daemon.grpc_port}", resolve=resolve)
        watcher.start()
        self.addCleanup(watcher.stop)

    def test_a_name_is_followed_as_its_nodes_come_move_and_go(self) -> None:
        first = self.node("db-1")
        second = self.node("db-2", address=replace(first.address, host="127.0.0.2"))
        names = {"kv.test": ["127.0.0.1", "127.0.0.2"]}
        daemon = self.alone()
        self.watch(daemon, replace(first.address, host="kv.test"), names)
        daemon.wait_until(lambda: verdicts(daemon) == {"db-1": "up", "db-2": "up", "db-3": "not-reporting"})
        daemon.wait_until(lambda: "Check that --watch has its" in daemon.get("/api/incidents")[1]["summary"]["rest"])

        second.running.clear()  # Its host vanishes.
        moved = self.node("db-2", address=replace(first.address, host="127.0.0.4"))
        third = self.node("db-3", address=replace(first.address, host="127.0.0.3"))
        names["kv.test"] = ["127.0.0.1", "127.0.0.3", "127.0.0.4"]
        daemon.wait_until(lambda: moved.asked["/metrics"] and verdicts(daemon) == dict.fromkeys(NAMES, "up"))

        names["kv.test"] = ["127.0.0.1", "127.0.0.4"]
        third.stop()
        wait_for_stream(daemon, "closed", "db-3")
        self.assertEqual(refusals(daemon), [])

    def test_two_addresses_of_one_node_under_one_name_are_no_problem(self) -> None:
        first = self.node("db-1", ("db-1",))
        twin = self.node("db-1", ("db-1",), replace(first.address, host="127.0.0.2"))
        daemon = self.alone()
        self.watch(daemon, replace(first.address, host="kv.test"), {"kv.test": ["127.0.0.1", "127.0.0.2", "::1"]})
        daemon.wait_until(lambda: len(events(daemon, "requests")) >= 4)
        self.assertEqual(sorted(bool(each.asked["/metrics"]) for each in (first, twin)), [False, True])
        self.assertEqual((verdicts(daemon), incidents(daemon)), ({"db-1": "up"}, []))

    def test_a_node_falls_silent_if_a_node_that_is_watched_elsewhere_answers_at_its_address(self) -> None:
        first = self.node("db-1")
        second = self.node("db-2", address=replace(first.address, host="127.0.0.2"))
        daemon = self.alone()
        self.watch(daemon, replace(first.address, host="kv.test"), {"kv.test": ["127.0.0.1", "127.0.0.2"]})
        wait_for_stream(daemon, "talking", "db-1")
        wait_for_stream(daemon, "talking", "db-2")
        second.view = first.view
        wait_for_stream(daemon, "silent", "db-2")

    def test_a_load_balancer_and_a_node_of_another_cluster_are_problems_of_their_addresses(self) -> None:
        nodes = [self.node(name) for name in NAMES]
        balancer = self.node("db-4", (*NAMES, "db-4"))
        views = cycle([balancer.view, self.node("db-5", (*NAMES, "db-5")).view])
        balancer.view = lambda: next(views)
        stranger = self.node("test-1", ("test-1", "test-2"))
        daemon = self.alone(f"--watch={','.join(map(str, (stranger, balancer, *nodes)))}")
        expected = [
            f"The address {balancer.address.grpc} leads to several nodes, as a load balancer does",
            f"The address {stranger.address.grpc} has a node of another cluster",
        ]
        daemon.wait_until(lambda: open_troubles(daemon) == sorted(expected))
        # Each address is checked by its own task, so the wrong ones can be reported before a node has its stream.
        daemon.wait_until(lambda: all(verdicts(daemon).get(name) == "up" for name in NAMES))
        self.assertEqual(verdicts(daemon), dict.fromkeys(NAMES, "up"))

        nodes[1].view = stranger.view
        reused = f"The address {nodes[1].address.grpc} has a node of another cluster"
        daemon.wait_until(lambda: reused in open_troubles(daemon))
        self.assertEqual(set(verdicts(daemon)), set(NAMES))

    def test_a_restart_of_the_daemon_keeps_the_verdicts_about_dead_nodes(self) -> None:
        nodes = [self.node(name) for name in NAMES]
        place = self.enterContext(tempfile.TemporaryDirectory())
        options = (f"--watch={','.join(map(str, nodes))}", f"--data-dir={place}")
        daemon = self.alone(*options)
        daemon.wait_until(lambda: statuses(daemon, "shard").get(0, {}).get("term"))
        daemon.wait_until(lambda: verdicts(daemon) == dict.fromkeys(NAMES, "up"))
        # NoriKV's dashboard learns of nodes only in this way.
        daemon.wait_until(lambda: reported_alive(daemon) == set(map(node_number, NAMES)))
        nodes[1].stop()
        wait_for_stream(daemon, "closed", "db-2")
        self.assertEqual(daemon.end(), 0)

        nodes[2].stop()
        daemon = self.alone(*options)
        daemon.wait_until(lambda: verdicts(daemon) == {"db-1": "up", "db-2": "dead", "db-3": "dead"})
        self.assertEqual({each["writes_reason"] for each in statuses(daemon, "shard").values()}, {"no-majority"})
        self.assertEqual(refusals(daemon), [])

    def test_a_node_that_ended_before_the_daemon_started_is_dead_if_another_lists_its_address(self) -> None:
        first = self.node("db-1")
        second = self.node("db-2")
        second.stop()
        first.swim_addresses["db-2"] = second.address.swim
        first.describe({0: True}, 100_000, {"db-2": "follower", "db-3": "follower"})
        daemon = self.alone(f"--watch={first},{second}")
        daemon.wait_until(lambda: "Start db-2" in advice(daemon))
        self.assertEqual(verdicts(daemon)["db-2"], "dead")
