"""Decides which files ``export --incident`` saves. The archive keeps a long incident in several files, its *parts*."""

from pathlib import Path
from typing import NamedTuple

from vizd.cli.lookup import read_totals
from vizd.client.api import Api

__all__ = ["IncidentFiles", "part_file_name", "select_files"]


class IncidentFiles(NamedTuple):
    """The files that together have all that the daemon has of an incident.

    :ivar main_part: the part for FILE; ``None``: the daemon chooses between the log and the last part.
    :ivar other_parts: those to save beside FILE, the oldest first.
    """

    main_part: str | None
    other_parts: list[str]


async def select_files(api: Api, incident_id: str, wanted_part: str | None, *, is_stream: bool) -> IncidentFiles:
    """Return the files of an incident, or only that of ``wanted_part``.

    :raises DaemonError: a request has failed, or there is no such incident.
    :raises ValueError: it has no such part, or needs several files, which a stream can't take.
    """
    answer = await api.incident(incident_id)
    incident = answer["incident"]
    parts = answer["parts"]
    names = [part["part"] for part in parts]
    if wanted_part is not None:
        _check_part(wanted_part, names)
        return IncidentFiles(wanted_part, [])
    if not parts:
        return IncidentFiles(None, [])

    if not incident["archived"]:
        totals = await read_totals(api, from_ms=0, to_ms=0)
        # The first incident of a log can be backdated to before its start. Then the archive has no more than the log.
        if totals["log_from_ms"] <= max(incident["from_ms"], parts[0]["from_ms"]):
            return IncidentFiles(None, [])
    end_ms = incident["to_ms"]
    is_end_saved = incident["archived"] or (end_ms is not None and parts[-1]["to_ms"] >= end_ms)
    if is_end_saved and len(parts) == 1:
        return IncidentFiles(names[0], [])
    if is_stream:
        advice = f"use a file name, or select one with --part: {', '.join(names)}"
        if not is_end_saved:
            advice += ". Without --incident, you get what the log has"
        raise ValueError(f"the incident needs several files, and a pipe takes only one: {advice}")
    return IncidentFiles(None, names[:-1] if is_end_saved else names)


def _check_part(wanted_part: str, names: list[str]) -> None:
    """Raise ``ValueError`` unless the archive has this part. The daemon would send the whole incident instead."""
    if not names:
        raise ValueError("--part: the incident is not in an archive, so it has no parts: leave out --part")
    if wanted_part not in names:
        raise ValueError(f"--part: the incident has no part {wanted_part!r}; it has {', '.join(names)}")


def part_file_name(name: str, part: str) -> str:
    """Return the name of a part beside a file: ``outage.begin.vizd`` for ``outage.vizd``."""
    path = Path(name)
    return str(path.with_name(f"{path.stem}.{part}{path.suffix}"))
