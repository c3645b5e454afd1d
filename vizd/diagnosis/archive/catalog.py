"""The list of the incidents in the archive. It is kept in memory, and uses no disk.

Each saved incident has an ``Entry``. ``Catalog`` finds the entries for a request, and chooses those to delete. The id
of an incident is unique only within one log, so an entry also has a *name*, which is unique in the archive.
"""

import re
from dataclasses import replace
from datetime import UTC, datetime
from typing import NamedTuple

import msgspec

from vizd.diagnosis.incidents.fold import Incidents
from vizd.diagnosis.incidents.incident import Incident, Observation
from vizd.messages.notifications import Account

__all__ = [
    "BEGIN",
    "END",
    "NAME",
    "OUTAGES",
    "PARTS",
    "Catalog",
    "Entry",
    "FileSpan",
    "Usage",
    "entry_name",
    "new_entry",
]

BEGIN = "begin"
END = "end"
OUTAGES = tuple(f"outage-{number}" for number in range(1, 21))
"""The parts for outages in the middle of a long incident. With more, one incident could fill the default archive."""
PARTS = (BEGIN, *OUTAGES, END)
"""The parts of an incident, each with a file. A short incident has only the first."""
_ID_CHARACTERS = "A-Za-z0-9_.-"
_MAX_ID_LENGTH = 100
"""So many characters of an id are in a name, which keeps the names of files well below the usual limit of 255."""
NAME = rf"\d{{8}}T\d{{6}}Z-[{_ID_CHARACTERS}]{{1,{_MAX_ID_LENGTH}}}"
"""Matches the name of an entry: the start of its incident, and the id. It is a valid id, and safe as a file name."""
_INTERRUPTED = "Its end is not known: the daemon lost its log while the incident was open."


class FileSpan(msgspec.Struct, frozen=True):
    """The time that a file contains."""

    from_ms: int
    to_ms: int

    def contains(self, at_ms: int) -> bool:
        """Return whether an instant is within this time."""
        return self.from_ms <= at_ms <= self.to_ms


class Entry(msgspec.Struct, frozen=True):
    """An incident in the archive. Times are those of the log.

    :ivar name: matches ``NAME``. The names of its files start with it.
    :ivar epoch: identifies the log to which the positions in ``incident`` refer.
    :ivar incident: the version that was saved last.
    :ivar first_ms: when it was first saved; never before the start that the incident had then.
    :ivar saved_ms: when it was last saved.
    :ivar parts: the span of each file, by its name in ``PARTS``.
    :ivar is_final: it has ended, and will not be saved again, unless a further notification follows.
    :ivar notifications: ``None`` in the entries of releases up to 3.0.0.
    """

    name: str
    epoch: bytes
    incident: Incident
    first_ms: int
    saved_ms: int
    parts: dict[str, FileSpan] = {}
    is_final: bool = False
    notifications: Account | None = None

    def is_of(self, incident: Incident) -> bool:
        """Return whether this is the entry of ``incident``, and not of an earlier one with its id, from another log."""
        # An incident of a later log has started after this entry was first saved.
        return incident.id == self.incident.id and incident.from_ms <= self.first_ms

    @property
    def parts_in_order(self) -> list[str]:
        """The parts, sorted by the end of their time. Those that end together are in the order of ``PARTS``."""
        parts = [part for part in PARTS if part in self.parts]
        return sorted(parts, key=lambda part: self.parts[part].to_ms)

    @property
    def last_part(self) -> str | None:
        """The part whose file has the newest version of the incident; ``None`` if there is no file."""
        return self.parts_in_order[-1] if self.parts else None

    def archived_incident(self) -> Incident:
        """Return the incident after the log has lost it. If it was still open, it says that its end is not known."""
        incident = replace(self.incident, archived=True)
        if not incident.open:
            return incident
        return replace(
            incident,
            open=False,
            to_ms=max(incident.from_ms, self.saved_ms),
            effects=(),
            acknowledgement=None,
            rest=f"{incident.rest} {_INTERRUPTED}".strip(),
            observation=replace(incident.observation or Observation(), is_interrupted=True),
        )


def new_entry(incident: Incident, epoch: bytes, now_ms: int) -> Entry:
    """Return the entry of an incident that has not been saved yet."""
    name = entry_name(incident.id, incident.from_ms)
    return Entry(name, epoch, incident, first_ms=max(now_ms, incident.from_ms), saved_ms=now_ms)


def entry_name(incident_id: str, start_ms: int) -> str:
    """Return a name that matches ``NAME``."""
    start = datetime.fromtimestamp(start_ms // 1_000, UTC)
    safe_id = re.sub(f"[^{_ID_CHARACTERS}]", "_", incident_id)
    # The end of a long id is kept, because it has the number that makes the id unique.
    return f"{start:%Y%m%dT%H%M%SZ}-{safe_id[-_MAX_ID_LENGTH:]}"


class Usage(NamedTuple):
    """When the files of an entry were last written, and their size. Usages sort by this time."""

    saved_ms: int
    size_bytes: int


class Catalog:
    """All entries.

    :ivar entries: by name.
    :ivar usage: by name; also for the files whose entry can't be read.
    :cvar MAX_ENTRIES: beyond this number the oldest are deleted, because all are in memory, with about 5 kB each.
    """

    MAX_ENTRIES = 5_000

    def __init__(self, live: Incidents) -> None:
        """:param live: the incidents that the log has."""
        self.entries: dict[str, Entry] = {}
        self.usage: dict[str, Usage] = {}
        self._live = live

    @property
    def size_bytes(self) -> int:
        """The size of all files."""
        return sum(usage.size_bytes for usage in self.usage.values())

    def entry_of(self, incident: Incident) -> Entry | None:
        """Return the newest entry of an incident of the log; ``None`` if it has not been saved."""
        entries = (entry for entry in self.entries.values() if entry.is_of(incident))
        return max(entries, key=lambda entry: entry.first_ms, default=None)

    def find(self, id_or_name: str) -> tuple[Incident | None, Entry | None]:
        """Return an incident as the log has it, and its entry. Either is ``None`` if it does not exist.

        :param id_or_name: the id of an incident, or the name of an entry. Of equal ids, the newest is meant.
        """
        live = self._live.get(id_or_name)
        if live is not None:
            return live, self.entry_of(live)
        entry = self.entries.get(id_or_name) or self._newest_with_id(id_or_name)
        if entry is None:
            return None, None
        live = self._live.get(entry.incident.id)
        if live is not None and entry.is_of(live):
            return live, entry
        return None, entry

    def _newest_with_id(self, incident_id: str) -> Entry | None:
        with_id = (entry for entry in self.entries.values() if entry.incident.id == incident_id)
        return max(with_id, key=lambda entry: entry.first_ms, default=None)

    def between(self, from_ms: int | None, to_ms: int | None) -> list[tuple[Incident, Entry]]:
        """Return the incidents of a time range that the log does not have, each with its entry; the newest first.

        If a newer incident has the same id, the older one is returned with the name of its entry as its id. An
        incident with two entries is returned once, with the newer one.
        """
        found = []
        newer_by_id: dict[str, Entry] = {}
        for entry in sorted(self.entries.values(), key=lambda entry: -entry.first_ms):
            incident = entry.archived_incident()
            live = self._live.get(incident.id)
            newer = newer_by_id.get(incident.id)
            if newer is not None and newer.epoch == entry.epoch and entry.is_of(newer.incident):
                continue
            is_id_taken = live is not None or newer is not None
            newer_by_id[incident.id] = entry
            is_in_log = live is not None and entry.is_of(live)
            if is_in_log or incident.part_of or not incident.overlaps(from_ms, to_ms):
                continue
            if is_id_taken:
                incident = replace(incident, id=entry.name)
            found.append((incident, entry))
        return sorted(found, key=_start_ms, reverse=True)

    def to_delete(self, before_ms: int, max_bytes: int) -> list[str]:
        """Return the names of the entries to delete, the oldest first.

        An entry stays if it was last saved at ``before_ms`` or later, and fits into ``max_bytes`` and ``MAX_ENTRIES``
        beside the newer ones that stay. So a large entry that has to be deleted displaces no older one.
        """
        names: list[str] = []
        kept_bytes = 0
        kept_count = 0
        oldest_first = sorted(self.usage, key=lambda name: self.usage[name])
        for name in reversed(oldest_first):
            usage = self.usage[name]
            fits = kept_bytes + usage.size_bytes <= max_bytes and kept_count < self.MAX_ENTRIES
            if fits and usage.saved_ms >= before_ms:
                kept_bytes += usage.size_bytes
                kept_count += 1
            else:
                names.append(name)
        names.reverse()
        return names


def _start_ms(found: tuple[Incident, Entry]) -> int:
    incident, _ = found
    return incident.from_ms
