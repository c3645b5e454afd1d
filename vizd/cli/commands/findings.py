"""The command ``findings``, which prints each problem that the daemon's rules have detected.

Unlike ``incidents``, it does not group the problems that belong together.
"""

from collections.abc import Mapping
from typing import Any

import click
import msgspec

from vizd.cli.incident_text import SEVERITY_WIDTH
from vizd.cli.lookup import daemon_now_ms
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.messages import Connected, Disconnected, FindingUpdate
from vizd.client.subscription import Subscription
from vizd.client.timestamps import time_text
from vizd.util.time_units import two_units_text

__all__ = ["findings"]


@click.command()
@click.option("--follow", is_flag=True, help="continue with new and changed findings, until Ctrl-C")
@with_common_options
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
    for finding in answer["findings"]:
        _print_finding(output, finding)
    if not answer["findings"]:
        output.print_message("no findings")
    if answer["no_data"]:
        output.print_message("these rules have no input yet: " + ", ".join(answer["no_data"]))


async def _follow_findings(options: CommonOptions, output: Output) -> None:
    """Print the open findings, and then each one that opens, changes or closes."""
    followed = _FollowedFindings(output)
    async with options.api() as api:
        # The answer is not used. The request only checks the address and the token before the stream is opened.
        await api.insight()
        async with options.subscriber(Subscription(state="none", findings=True)) as stream:
            # The events are not needed. A paused stream leaves them out, and still sends findings.
            await stream.pause()
            async for message in stream:
                match message:
                    case FindingUpdate():
                        followed.print_if_changed(msgspec.structs.asdict(message))
                    case Connected():
                        output.clock.set_from(message)
                        await followed.print_missed_ends(api)
                    case Disconnected():
                        output.print_disconnected(message)


class _FollowedFindings:
    """Prints each version of a finding once, although each new connection sends the open findings again."""

    def __init__(self, output: Output) -> None:
        self._output = output
        self._open: dict[str, Mapping[str, Any]] = {}
        """The last printed version of each open finding, by id."""

    def print_if_changed(self, finding: Mapping[str, Any]) -> None:
        """Print a version of a finding, unless it is the one that was printed last."""
        printed = self._open.pop(finding["id"], None)
        if finding["open"]:
            self._open[finding["id"]] = finding
        if finding != printed:
            _print_finding(self._output, finding)

    async def print_missed_ends(self, api: Api) -> None:
        """Print the open findings that have closed while there was no connection. Warn if the request fails."""
        if not self._open:
            return
        try:
            answer = await api.insight()
        except DaemonError as error:
            # The stream may still work, so the command continues.
            self._output.print_warning(f"findings may have closed while there was no connection: {error}")
            return
        for finding in answer["findings"]:
            if finding["id"] in self._open and not finding["open"]:
                self.print_if_changed(finding)


def _print_finding(output: Output, finding: Mapping[str, Any]) -> None:
    if output.is_json:
        output.print_json(finding)
    else:
        line = _finding_line(finding, output.clock.now_ms())
        output.print_finding(line, finding["severity"], is_open=finding["open"])


def _finding_line(finding: Mapping[str, Any], now_ms: int) -> str:
    """Return the severity, the sentence, and in brackets the rule and the times of a finding."""
    severity = finding["severity"].ljust(SEVERITY_WIDTH)
    caveat = "" if finding["conclusive"] else " (some events are missing)"
    start = time_text(finding["first_ms"])
    if finding["open"]:
        times = f"for {two_units_text(now_ms - finding['first_ms'])}, since {start}"
    else:
        times = f"closed, from {start} to {time_text(finding['last_ms'])}"
    return f"{severity}{finding['detail']}{caveat} [{finding['rule']}, {times}]"
