"""The incidents in the archive: their names, which of them answer a request, and which are deleted. Pure."""

import re
from dataclasses import replace
from datetime import UTC, datetime

import msgspec

from vizd.incidents.fold import Incidents
from vizd.incidents.incident import Incident, Observation

__all__ = ["BEGIN", "END", "NAME", "OUTAGES", "PARTS", "Catalog", "Entry", "Span", "new_entry"]

BEGIN = "begin"
END = "end"
OUTAGES = tuple(f"outage-{number}" for number in range(1, 21))
"""The parts for outages in the middle of a long incident. With more, one incident could fill the default archive."""
PARTS = (BEGIN, *OUTAGES, END)
"""The parts of an incident, each with a file. A short incident has only the first."""
NAME = r"\d{8}T\d{6}Z-[A-Za-z0-9_.-]{1,100}"
"""The name of an entry: the begin of its incident, and the id. It is a valid id, and safe as the name of a file."""
_INTERRUPTED = "Its end is not known: the daemon lost its log while the incident was open."


class Span(msgspec.Struct, frozen=True):
    """The time that a file contains."""

    from_ms: int
    to_ms: int

    def contains(self, at_ms: int) -> bool:
        """Return whether an instant is within this time."""
        return self.from_ms <= at_ms <= self.to_ms


class Entry(msgspec.Struct, frozen=True):
    """An incident in the archive. Times are those of the log.

    :ivar epoch: that of the log, for the positions of the steps.
    :ivar first_ms: when it was first saved.
    :ivar saved_ms: when it was last saved.
    :ivar parts: the span of each file, by its name in ``PARTS``.
    :ivar is_final: it has ended, and will not be saved again.
    """

    name: str
    epoch: bytes
    incident: Incident
    first_ms: int
    saved_ms: int
    parts: dict[str, Span] = {}
    is_final: bool = False

    def is_of(self, incident: Incident) -> bool:
        """Return whether this entry is of an incident. A later log can use the same id for one that begins later."""
        return incident.id == self.incident.id and incident.from_ms <= self.first_ms

    @property
    def parts_in_order(self) -> list[str]:
        """The parts by the end of their time."""
        return sorted((each for each in PARTS if each in self.parts), key=lambda each: self.parts[each].to_ms)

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
            rest=f"{incident.rest} {_INTERRUPTED}".strip(),
            observation=replace(incident.observation or Observation(), is_interrupted=True),
        )


def new_entry(incident: Incident, epoch: bytes, now_ms: int) -> Entry:
    """Return the entry of an incident that has not been saved yet."""
    began = datetime.fromtimestamp(incident.from_ms // 1_000, UTC)
    name = f"{began:%Y%m%dT%H%M%SZ}-{re.sub(r'[^A-Za-z0-9_.-]', '_', incident.id)[-100:]}"
    return Entry(name, epoch, incident, max(now_ms, incident.from_ms), now_ms)


class Catalog:
    """All entries.

    :ivar entries: by name.
    :ivar usage: by name, when its files were last written and their size in bytes; also if its entry can't be read.
    :cvar MAX_ENTRIES: they are all in memory, with about 5 kB each.
    """

    MAX_ENTRIES = 5_000

    def __init__(self, live: Incidents) -> None:
        """:param live: the incidents that the log has."""
        self.entries: dict[str, Entry] = {}
        self.usage: dict[str, tuple[int, int]] = {}
        self._live = live

    @property
    def size_bytes(self) -> int:
        """The size of all files."""
        return sum(size for _, size in self.usage.values())

    def entry_of(self, incident: Incident) -> Entry | None:
        """Return the entry of an incident of the log."""
        return next((each for each in self.entries.values() if each.is_of(incident)), None)

    def find(self, name: str) -> tuple[Incident | None, Entry | None]:
        """Return the incident of the log and the entry that an id or a name means; of equal ids, the newest."""
        if (live := self._live.get(name)) is not None:
            return live, self.entry_of(live)
        with_id = (each for each in self.entries.values() if each.incident.id == name)
        entry = self.entries.get(name) or max(with_id, key=lambda each: each.first_ms, default=None)
        if entry is not None and (live := self._live.get(entry.incident.id)) and entry.is_of(live):
            return live, entry
        return None, entry

    def between(self, from_ms: int | None, to_ms: int | None) -> list[tuple[Incident, Entry]]:
        """Return the incidents of a time range that the log does not have, the newest first.

        If a newer incident has the same id, the name of the entry takes its place.
        """
        found, ids = [], set()
        for entry in sorted(self.entries.values(), key=lambda each: -each.first_ms):
            incident, live = entry.archived_incident(), self._live.get(entry.incident.id)
            is_hidden = live is not None or incident.id in ids
            ids.add(incident.id)
            if incident.overlaps(from_ms, to_ms) and not incident.part_of and not (live and entry.is_of(live)):
                found.append((replace(incident, id=entry.name) if is_hidden else incident, entry))
        return sorted(found, key=lambda each: -each[0].from_ms)

    def to_delete(self, before_ms: int, max_bytes: int) -> list[str]:
        """Return the names that were last saved before a time, and the oldest others while there is too much."""
        names, size_bytes = list[str](), self.size_bytes
        for name, (saved_ms, own_bytes) in sorted(self.usage.items(), key=lambda each: each[1]):
            if saved_ms >= before_ms and size_bytes <= max_bytes and len(self.usage) - len(names) <= self.MAX_ENTRIES:
                break
            names.append(name)
            size_bytes -= own_bytes
        return names
