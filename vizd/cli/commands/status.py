"""The command ``status``: the first line of ``top``, with the exit status that a monitoring system expects."""

import sys
from enum import IntEnum
from typing import Any

import click
import msgspec

from vizd.cli.action_text import acknowledgement_texts, silence_text
from vizd.cli.options import CommonOptions, with_reading_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.cli.text import join_sentences
from vizd.cli.top.model import Model
from vizd.cli.top.verdict import Verdict, verdict_of
from vizd.client.api import Api
from vizd.client.errors import VERSION_ADVICE, DaemonError
from vizd.client.messages import Summary
from vizd.util.printable import escape_unprintable

__all__ = ["ExitStatus", "status"]


class ExitStatus(IntEnum):
    """The exit statuses of a Nagios plugin. The name is the first word of the output."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


_BY_SEVERITY = {"well": ExitStatus.OK, "warning": ExitStatus.WARNING, "critical": ExitStatus.CRITICAL}
"""The exit status for each severity of a verdict. Any other severity gives ``UNKNOWN``."""


@click.command()
@with_reading_options
def status(options: CommonOptions) -> None:
    """Print the summary in one line, for monitoring scripts.

    The exit status is 0 if all is well, 1 for a warning, 2 for a critical problem, and 3 if it is not known.
    """
    # The usual status after an error is 1, which a monitoring system would take for a warning about the cluster.
    exit_status = run_to_end(_report_status(options), error_status=ExitStatus.UNKNOWN.value)
    sys.exit(exit_status.value)


async def _report_status(options: CommonOptions) -> ExitStatus:
    """Ask the daemon, print the line, and return the exit status that belongs to it."""
    verdict, model = await _read_status(options)
    exit_status = _BY_SEVERITY.get(verdict.severity, ExitStatus.UNKNOWN)
    output = Output(options.is_json)
    _print_status(output, exit_status, verdict, model)
    if model.has_no_nodes:
        output.print_next_steps(options.url)
    return exit_status


async def _read_status(options: CommonOptions) -> tuple[Verdict, Model]:
    """Return the verdict and the model. If the daemon can't be asked, the verdict says why."""
    try:
        async with options.api() as api:
            model = await _read_model(api)
            verdict = await _read_verdict(api, model)
            return verdict, model
    except LookupError, TypeError, AttributeError, msgspec.ValidationError:
        # The JSON has another shape. An uncaught exception would exit with 1, which means a warning about the cluster.
        why = f"{options.url}: the answer is not understood; {VERSION_ADVICE}"
    except (DaemonError, ValueError) as error:
        why = str(error)
    return Verdict("unknown", why), Model(has_stream=False)


async def _read_model(api: Api) -> Model:
    """Return a model of ``top`` with only the data that its verdict needs.

    Problems of the severity ``info`` do not count, because a monitoring system has no status for them.
    """
    model = Model(has_stream=False)
    answer = await api.incidents(only_open=True)
    summary = msgspec.convert(answer["summary"], Summary)
    if summary.severity == "info":
        summary = msgspec.structs.replace(summary, severity=None)
    model.summary = summary
    model.incidents = {incident["id"]: incident for incident in answer.get("incidents", ())}
    return model


async def _read_verdict(api: Api, model: Model) -> Verdict:
    """Return the verdict of ``top``, with the daemon's warnings. It is ``well`` only if the daemon is healthy."""
    verdict = verdict_of(model)
    is_well = verdict.severity == "well"
    try:
        health = await api.health()
    except DaemonError:
        # The error must not hide a problem of the cluster.
        if is_well:
            raise
        return verdict
    warnings = health.get("warnings")
    # With only warnings, the daemon does know that the cluster is well.
    if is_well and health["status"] != "ok" and health["reasons"] != warnings:
        return Verdict("unknown", f"The daemon is {health['status']}: {'; '.join(health['reasons'])}.")
    if not warnings:
        return verdict
    text = join_sentences(verdict.text, f"The daemon is degraded: {'; '.join(warnings)}.")
    return Verdict("warning" if is_well else verdict.severity, text)


def _print_status(output: Output, exit_status: ExitStatus, verdict: Verdict, model: Model) -> None:
    incidents = model.incidents.values()
    if output.is_json:
        fields: dict[str, Any] = {"status": exit_status.value, "severity": verdict.severity, "verdict": verdict.text}
        acknowledgements = [
            {"incident": incident["id"], **acknowledgement}
            for incident in incidents
            if (acknowledgement := incident["acknowledgement"])
        ]
        if acknowledgements:
            fields["acknowledgements"] = acknowledgements
        if model.silences:
            fields["silences"] = model.silences
        output.print_json(fields)
    else:
        line = join_sentences(verdict.text, *acknowledgement_texts(incidents), *map(silence_text, model.silences))
        # Nagios reads what follows a | as performance data.
        text = escape_unprintable(line).replace("|", r"\x7c")
        click.echo(f"{exit_status.name}: {text}")
