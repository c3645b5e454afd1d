"""The command ``open-shards``: makes a restarted NoriKV node open the shards that are in use."""

import time
from contextlib import aclosing

import click

from vizd.cli.acting import check_texts, parse_action_duration, print_line
from vizd.cli.asking import RepeatedQuestion
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.client.errors import DaemonError
from vizd.diagnosis.verdicts.phrases import shard_count, shards_text
from vizd.messages.stops import OpenShards

__all__ = ["open_shards"]

REPORT_TIMEOUT_S = 20.0
"""The daemon learns of an open shard within this time. An idle engine reports once in 10 s."""


@click.command("open-shards")
@click.argument("node")
@click.option("--http", "node_url", required=True, metavar="URL", help="The node's HTTP port, as in http://db-1:8080.")
@click.option(
    "--wait", metavar="DURATION", default="5m", show_default=True, help="How long the node may take to start."
)
@with_common_options
def open_shards(options: CommonOptions, node: str, node_url: str, wait: str) -> None:
    """Make a NoriKV node open the shards in use, as after its restart.

    NODE is its number, name or label. This reads one key of each such shard from it, and writes nothing. It succeeds
    when the daemon sees these shards open.
    """
    check_texts("NODE", node)
    if not node:
        raise click.UsageError("NODE is empty: give its number, name or label")
    wait_ms = parse_action_duration(wait, "--wait", "use one such as 90s or 10m")
    answer = run_to_end(_open_shards(options, node, node_url, until_s=time.monotonic() + wait_ms / 1_000))
    if options.is_json:
        Output(is_json=True).print_json(answer)
    else:
        print_line(f"{answer['label']} has {shard_count('{shards}', len(answer['open'] or ()))} open")


async def _open_shards(options: CommonOptions, node: str, node_url: str, until_s: float) -> OpenShards:
    """Return the answer of the daemon in which the node has all shards open that are in use.

    :raises ValueError: it has not opened them, or the URL is not that of this node.
    :raises DaemonError: the daemon can't be asked, or does not know the node.
    """
    # Imported here, so that the other commands start without these libraries.
    from vizd.opener.keys import keys_of
    from vizd.opener.node_port import NodePort

    try:
        port = NodePort(node_url)
    except ValueError as error:
        raise ValueError(f"--http: {error}") from None
    question = RepeatedQuestion(options, lambda api: api.open_shards(node), _reason_to_wait)
    async with aclosing(port):
        answer = await _ask(question, until_s)
        health = await port.wait_for_health(until_s)
        # Each read would cost another node 256 MiB of disk, and that node may even belong to another cluster.
        if health.node_id != answer["name"]:
            raise ValueError(f"{port.url} is the port of {health.node_id!r}, and not of {answer['name'] or node!r}")

        read: set[int] = set()
        failure = ""
        reported_by_s = time.monotonic() + REPORT_TIMEOUT_S
        while True:
            # Further shards can come into use meanwhile, also during the wait for the port.
            unread = set(answer["in_use"]) - read
            if unread and not failure:
                failure = await port.read_keys(keys_of(unread, health.total_shards).values())
                read |= unread
                reported_by_s = time.monotonic() + REPORT_TIMEOUT_S
            answer = await _ask(question, until_s=max(until_s, reported_by_s))
            if answer["open"] is not None and set(answer["in_use"]) <= set(answer["open"]):
                return answer
            if time.monotonic() >= reported_by_s:
                raise ValueError(_problem(answer, failure))


def _reason_to_wait(answer: OpenShards) -> str | None:
    return None if answer["doubt"] is None else f"UNKNOWN: {answer['doubt']}"


async def _ask(question: RepeatedQuestion[OpenShards], until_s: float) -> OpenShards:
    """Return the first answer without a doubt. :raises DaemonError: there is none by ``until_s``."""
    answer = await question.ask(until_s)
    if answer["doubt"] is not None:
        raise DaemonError(f"the shards are not opened. {answer['doubt']}")
    return answer


def _problem(answer: OpenShards, read_failure: str) -> str:
    label = answer["label"]
    if answer["open"] is None:
        problem = f"the daemon gets no data from {label}, and so can't see its shards"
        advice = "check that it runs, and that it publishes or is in --watch"
    else:
        problem = f"{label} has not opened {shards_text(set(answer['in_use']) - set(answer['open']))}"
        advice = "read its log, and check its free disk space: each shard needs 256 MiB"
    return f"{problem}; {read_failure or advice}"
