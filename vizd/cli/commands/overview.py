"""The commands ``stats``, ``state`` and ``findings``, which print the status of the daemon and of the cluster."""

from typing import Any

import click
import msgspec

from vizd.cli.event_text import SHORT_TYPES, event_text, shard_text, subject_text, with_known_nodes
from vizd.cli.lookup import Filter, daemon_now_ms, load_node_names, resolve_filter, resolve_time
from vizd.cli.options import CommonOptions, with_common_options, with_filter_options
from vizd.cli.output import Output, run_to_end
from vizd.cli.times import INSTANT, Time, duration_text
from vizd.client.api import Api
from vizd.client.messages import Connected, Disconnected, FindingUpdate
from vizd.client.subscription import Subscription
from vizd.client.timestamps import time_text

__all__ = ["findings", "state", "stats"]


@click.command()
@with_common_options
def stats(options: CommonOptions) -> None:
    """Show the counters of the daemon, and the connected nodes."""

    async def work() -> None:
        async with options.api() as api:
            found = await api.stats()
        output = Output(options.is_json)
        if options.is_json:
            output.print_json(found)
        else:
            _print_stats(output, found)

    run_to_end(work())


def _print_stats(output: Output, found: dict[str, Any]) -> None:
    ingest = found["ingest"]
    troubles = ", ".join(f"{ingest[name]:,} {name}" for name in ("lost", "duplicates", "invalid", "unknown"))
    rows = [
        ("version", found["version"]),
        ("uptime", duration_text(found["uptime_ms"])),
        ("events", f"{found['total_events_received']:,} stored; {troubles}"),
        (
            "history",
            f"{found['buffer_events']:,} events in {found['buffer_size']:,} windows, "
            f"{duration_text(found['retention_ms'])}, {found['buffer_bytes'] / (1 << 20):,.1f} MiB",
        ),
        ("clients", f"{found['connected_clients']:,}; {found['total_events_sent']:,} events sent"),
        ("nodes", f"{found['connected_publishers']:,} connected"),
        ("tick", f"{found['tick_late_ms']:,} ms late, {found['tick_failures']:,} failures"),
    ]
    output.print_table(("", ""), rows)
    if found["publishers"]:
        click.echo()
        columns = ("node", "name", "stream", "stored", "lost", "invalid", "clock skew")
        output.print_table(
            columns,
            [
                (
                    str(each["node"]), each["name"], "connected" if each["connected"] else "disconnected",
                    f"{each['received']:,}", f"{each['lost']:,}", f"{each['invalid']:,}",
                    "-" if each["skew_ms"] is None else f"{each['skew_ms']:,} ms",
                )
                for each in found["publishers"]
            ],
        )  # fmt: skip


@click.command()
@click.option("--at", type=INSTANT, metavar="TIME", help="time of the state: 18:51, -5m, ISO 8601 or Unix time  [now]")
@with_filter_options
@with_common_options
def state(options: CommonOptions, at: Time | None, typed: Filter) -> None:
    """Show the verdicts about nodes and shards, and the newest event of each key."""

    async def work() -> None:
        output = Output(options.is_json)
        async with options.api() as api:
            found = await api.state(at_ms=await resolve_time(api, at), **await resolve_filter(output, api, typed))
            if not options.is_json:
                await load_node_names(output, api)
        output.print_stale(found)
        if options.is_json:
            for event in found.pop("events"):
                output.print_json(event)
            output.print_json(found)
            return
        rows = _state_rows(output, found, is_filtered=any(typed))
        output.print_table(("type", "subject", "", "since"), rows)
        output.print_message(f"{len(found['events']):,} keys as of {time_text(found['at'])}")
        if found["unknown"]:
            names = ", ".join(output.node_name(node) for node in found["unknown"])
            output.print_message(f"these nodes have no open stream, so their state may have changed: {names}")
        if found["truncated"]:
            output.print_message("some keys are missing: there are more than the daemon keeps")

    run_to_end(work())


def _state_rows(output: Output, found: dict[str, Any], is_filtered: bool) -> list[tuple[str, str, str, str]]:
    """Return the rows of the table: the verdicts about nodes and shards, and the newest event of other keys.

    :param is_filtered: leave out the verdicts about subjects that have no event in the answer.
    """
    verdicts = {
        ("Swim", each["node"]): (output.node_name(each["node"]), each.get("verdict", each["state"]), _changed(each))
        for each in found.get("nodes", ())
    } | {
        ("Raft", each["shard"]): (f"s{each['shard']}", text, _changed(each))
        for each in found.get("shards", ())
        if (text := shard_text(each, output.node_name))
    }
    rows, shown = [], set() if is_filtered else set(verdicts)
    for reported in found["events"]:
        event = with_known_nodes(reported, output.node_names)
        name, data = event["event"]["type"], event["event"]["data"]
        if (key := (name, data.get("shard" if name == "Raft" else "node"))) in verdicts:
            shown.add(key)
        else:
            subject, text = subject_text(event, output.node_name), event_text(event, output.node_name)
            rows.append((SHORT_TYPES.get(name, name), subject, text, time_text(event["ts"])))
    return sorted(rows + [(key[0], *verdicts[key]) for key in shown])


def _changed(status: dict[str, Any]) -> str:
    return time_text(status.get("changed_ms", status["since_ms"]))


@click.command()
@click.option("--follow", is_flag=True, help="continue with new and changed findings, until Ctrl-C")
@with_common_options
def findings(options: CommonOptions, follow: bool) -> None:
    """Show open findings, the most severe first, then closed ones."""

    async def work() -> None:
        output = Output(options.is_json)
        async with options.api() as api:
            if not follow:
                await _print_findings(output, api)
                return
            await api.insight()  # An invalid address is reported immediately.
        async with options.subscriber(Subscription(state="none", findings=True)) as stream:
            await stream.pause()
            async for message in stream:
                if isinstance(message, FindingUpdate):
                    _print_finding(output, msgspec.structs.asdict(message))
                elif isinstance(message, Connected):
                    output.clock.follow(message)
                elif isinstance(message, Disconnected):
                    output.print_disconnected(message)

    run_to_end(work(), is_endless=follow)


async def _print_findings(output: Output, api: Api) -> None:
    found = await api.insight()
    output.print_stale(found)
    output.clock.set(await daemon_now_ms(api))
    for finding in found["findings"]:
        _print_finding(output, finding)
    if not found["findings"]:
        output.print_message("no findings")
    if found["no_data"]:
        output.print_message("these rules have no input yet: " + ", ".join(found["no_data"]))


def _print_finding(output: Output, finding: dict[str, Any]) -> None:
    if output.is_json:
        output.print_json(finding)
        return
    doubt = "" if finding["conclusive"] else " (some events are missing)"
    if finding["open"]:
        since = (
            f"for {duration_text(output.clock.now_ms() - finding['first_ms'])}, since {time_text(finding['first_ms'])}"
        )
    else:
        since = f"closed, from {time_text(finding['first_ms'])} to {time_text(finding['last_ms'])}"
    output.print_finding(
        f"{finding['severity']:<9}{finding['detail']}{doubt} [{finding['rule']}, {since}]",
        finding["severity"],
        finding["open"],
    )
