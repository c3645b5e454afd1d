"""The command ``findings``, which prints each problem that the daemon's rules have detected.

Unlike ``incidents``, it does not group the problems that belong together.
"""

from collections.abc import Iterable
from typing import cast

import click
import msgspec

from vizd.cli.followed_problems import FollowedProblems, Problem
from vizd.cli.incident_text import END_UNKNOWN_TEXT, SEVERITY_WIDTH
from vizd.cli.lookup import daemon_now_ms, with_log_length
from vizd.cli.options import CommonOptions, with_reading_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.client.messages import Connected, Disconnected, FindingUpdate
from vizd.client.subscription import Subscription
from vizd.client.timestamps import time_text
from vizd.messages.findings import Finding
from vizd.messages.limits import MayBeUnrecorded
from vizd.util.time_units import two_units_text

__all__ = ["findings"]


@click.command()
@click.option("--follow", is_flag=True, help="continue with new and changed findings, until Ctrl-C")
@with_reading_options
def findings(options: CommonOptions, follow: bool) -> None:
    """Show open findings, the most severe first, then closed ones."""
    output = Output(options.is_json)
    if follow:
        run_to_end(_follow_findings(options, output), is_endless=True)
    else:
        run_to_end(_print_findings(options, output))


async def _print_findings(options: CommonOptions, output: Output) -> None:
    async with options.api() as api:
        answer = await api.insight()
        output.warn_if_stale(answer)
        output.warn_if_incomplete(answer)
        # The age of an open finding is measured by the daemon's clock.
        output.clock.set(await daemon_now_ms(api))
        if not answer["findings"]:
            output.print_message(await with_log_length(api, "no findings"))
    for finding in answer["findings"]:
        _print_finding(output, finding)
    output.warn_if_unrecorded(answer)
    # A truncation with a time has had its warning.
    if answer.get("truncated") and "complete_from_ms" not in answer:
        output.print_warning("findings may be missing: there are more nodes, shards or problems than the daemon tracks")
    if answer["no_data"]:
        output.print_message("these rules have no input yet: " + ", ".join(answer["no_data"]))


async def _follow_findings(options: CommonOptions, output: Output) -> None:
    """Print the open findings, and then each one that opens, changes or closes."""
    async with options.api() as api:
        # The answer is not used. The request only checks the address and the token before the stream is opened.
        await api.insight()
        followed = _FollowedFindings(output, api)
        async with options.subscriber(Subscription(state="none", findings=True), wait=True) as stream:
            # The events are not needed. A paused stream leaves them out, and still sends findings.
            await stream.pause()
            async for message in stream:
                match message:
                    case FindingUpdate():
                        followed.receive(_as_problem(cast(Finding, msgspec.structs.asdict(message))))
                    case Connected():
                        await followed.connected(message)
                    case Disconnected():
                        followed.disconnected(message)


def _as_problem(finding: Finding) -> Problem[Finding]:
    to_ms = None if finding["open"] else finding["last_ms"]
    return Problem(finding["id"], finding["first_ms"], to_ms, finding)


# In quotes, so that ``vizctl --help`` does not import the declaration.
class _FollowedFindings(FollowedProblems["Finding"]):
    NOUN = "findings"

    def print_version(self, problem: Problem[Finding], previous: Problem[Finding] | None) -> None:
        """Print each version once, although each new connection sends the open findings again."""
        if problem != previous:
            _print_finding(self._output, problem.fields)

    def print_unknown_end(self, problem: Problem[Finding], seen_ms: int) -> None:
        finding = {**problem.fields, "open": False, "last_ms": seen_ms, "end_unknown": True}
        _print_finding(self._output, cast(Finding, finding))

    async def request_problems(
        self, from_ms: int, open_ids: Iterable[str]
    ) -> tuple[list[Problem[Finding]], MayBeUnrecorded]:
        answer = await self._api.insight()
        # Like the findings, the coverage reaches back as far as the log. Only it takes a range.
        coverage = await self._api.coverage(from_ms=from_ms)
        return [_as_problem(finding) for finding in answer["findings"]], coverage


def _print_finding(output: Output, finding: Finding) -> None:
    if output.is_json:
        output.print_json(finding)
    else:
        line = _finding_line(finding, output.clock.now_ms())
        output.print_finding(line, finding["severity"], is_open=finding["open"])


def _finding_line(finding: Finding, now_ms: int) -> str:
    """Return the severity, the sentence, and in brackets the rule and the times of a finding."""
    severity = finding["severity"].ljust(SEVERITY_WIDTH)
    caveat = "" if finding["conclusive"] else " (some events are missing)"
    start = time_text(finding["first_ms"])
    if finding["open"]:
        times = f"for {two_units_text(now_ms - finding['first_ms'])}, since {start}"
    elif "end_unknown" in finding:
        times = f"since {start}, {END_UNKNOWN_TEXT}"
    else:
        times = f"closed, from {start} to {time_text(finding['last_ms'])}"
    return f"{severity}{finding['detail']}{caveat} [{finding['rule']}, {times}]"
