"""The command ``ack``, with which an operator says "I am on it"."""

from collections.abc import Sequence

import click

from vizd.cli.acting import OFF, check_texts, parse_action_duration, print_line, require_operator
from vizd.cli.action_text import acknowledgement_text
from vizd.cli.incident_text import title_line
from vizd.cli.lookup import daemon_now_ms
from vizd.cli.options import CommonOptions, with_common_options
from vizd.cli.output import Output
from vizd.cli.running import run_to_end
from vizd.client.actions import ActionClient
from vizd.client.api import Api
from vizd.client.errors import DaemonError
from vizd.client.incidents import Incident
from vizd.util.printable import escape_unprintable

__all__ = ["ack"]

_ABOUT_PAGERS = "This stops the daemon's reminders. A pager's own alert is not acknowledged: do that in the pager."


@click.command()
@click.argument("arguments", metavar="[off] [INCIDENT]", nargs=-1)
@click.option("--note", default="", metavar="TEXT", help="what you do; everybody who looks at the incident sees it")
@click.option("--for", "duration", metavar="DURATION", help="such as 4h, and at most 7d  [24h]")
@with_common_options
def ack(options: CommonOptions, arguments: tuple[str, ...], note: str, duration: str | None) -> None:
    """Say that you work on an incident, which stops its reminders. With off, withdraw that.

    Without INCIDENT, it takes the only open one. The acknowledgement ends when the incident ends or becomes worse. The
    daemon needs --operator-token-file.
    """
    check_texts("INCIDENT or --note", note, *arguments)
    is_off = OFF in arguments
    incident_ids = [argument for argument in arguments if argument != OFF]
    if len(incident_ids) > 1 or "" in incident_ids:
        raise click.UsageError("give the id of one incident, or none; a note belongs in --note")
    incident_id = incident_ids[0] if incident_ids else None
    if is_off:
        if note or duration is not None:
            raise click.UsageError("off takes no --note or --for")
        run_to_end(_withdraw(options, incident_id))
        return
    duration_ms = None
    if duration is not None:
        duration_ms = parse_action_duration(duration, "an acknowledgement", "use one such as 30m or 4h (s, m, h, d)")
    run_to_end(_acknowledge(options, incident_id, note, duration_ms))


async def _acknowledge(options: CommonOptions, incident_id: str | None, note: str, duration_ms: int | None) -> None:
    async with options.api() as api:
        client = ActionClient(api)
        await require_operator(client, "ack")
        incidents = (await api.incidents(only_open=True))["incidents"]
        incident_id = incident_id or await _only_id(api, incidents, "open")
        acknowledgement = await client.acknowledge(incident_id, note, duration_ms)
    if options.is_json:
        Output(is_json=True).print_json({"incident": incident_id, **acknowledgement})
        return
    print_line(acknowledgement_text(acknowledgement, f"Incident {incident_id}"))
    for incident in incidents:
        if incident["id"] == incident_id and incident["acknowledgement"]:
            print_line(f"This replaces: {acknowledgement_text(incident['acknowledgement'])}")
    print_line(_ABOUT_PAGERS)


async def _withdraw(options: CommonOptions, incident_id: str | None) -> None:
    async with options.api() as api:
        client = ActionClient(api)
        await require_operator(client, "ack")
        if incident_id is None:
            incidents = (await api.incidents(only_open=True))["incidents"]
            acknowledged = [incident for incident in incidents if incident["acknowledgement"]]
            incident_id = await _only_id(api, acknowledged, "acknowledged")
        withdrawn = await client.withdraw(incident_id)
    if options.is_json:
        Output(is_json=True).print_json({"incident": incident_id, **withdrawn})
    else:
        print_line(f"The acknowledgement of {withdrawn['by']} for incident {incident_id} is withdrawn.")


async def _only_id(api: Api, incidents: Sequence[Incident], state: str) -> str:
    """Return the id of the only incident. If there are several, list them.

    :param state: what these incidents are, such as "open".
    :raises DaemonError: there is not exactly one.
    """
    if not incidents:
        raise DaemonError(f"no incident is {state}")
    if len(incidents) == 1:
        return incidents[0]["id"]
    now_ms = await daemon_now_ms(api)
    for incident in incidents:
        click.echo(escape_unprintable(title_line(incident, now_ms)), err=True)
    raise DaemonError(f"{len(incidents)} incidents are {state}: give the id of one, which ends its line")
