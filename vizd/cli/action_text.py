"""The sentences about silences and acknowledgements."""

from collections.abc import Iterable

from vizd.cli.times import TIME_OF_DAY
from vizd.client.incidents import Acknowledgement, Incident
from vizd.client.timestamps import time_text
from vizd.messages.incidents import Silence
from vizd.util.time_units import duration_text

__all__ = ["acknowledgement_text", "acknowledgement_texts", "ended_silence_text", "listed_silence_text", "silence_text"]


def silence_text(silence: Silence, now_ms: int | None = None) -> str:
    """Return a sentence about a silence.

    :param now_ms: the daemon's time; ``None``: the silence is active.
    """
    subject = f"Notifications about {silence['about']}" if silence["about"] else "All notifications"
    owner = f" by {silence['by']}" if silence["by"] else ""
    end = f"until {_second_text(silence['until_ms'])}{_in_brackets(silence['reason'])}"
    if now_ms is None or silence["from_ms"] <= now_ms:
        return f"{subject} are silenced{owner} {end}."
    # A user in another zone notices a mistake by the time that is left.
    start = f"{_second_text(silence['from_ms'])} (UTC, in {duration_text(silence['from_ms'] - now_ms)})"
    return f"{subject} will be silenced{owner} from {start} {end}."


def listed_silence_text(silence: Silence, now_ms: int) -> str:
    """Return ``silence_text``, and the id that ``vizctl silence off`` takes."""
    return f"{silence_text(silence, now_ms)} [{silence['id']}]"


def ended_silence_text(silence: Silence) -> str:
    """Return what a silence was about, without the times that no longer hold."""
    owner = f" by {silence['by']}" if silence["by"] else ""
    subject = silence["about"] or "the whole cluster"
    return f"the silence of {subject}{owner}{_in_brackets(silence['reason'])} [{silence['id']}]"


def acknowledgement_text(acknowledgement: Acknowledgement, subject: str = "") -> str:
    """Return a sentence about an acknowledgement.

    :param subject: such as "Incident x.1"; empty if the context shows it.
    """
    start = f"{subject} is acknowledged" if subject else "Acknowledged"
    end = f"until {_second_text(acknowledgement['until_ms'])}{_in_brackets(acknowledgement['note'])}"
    return f"{start} by {acknowledgement['by']} {end}."


def acknowledgement_texts(open_incidents: Iterable[Incident]) -> list[str]:
    """Return a sentence for each acknowledged one of all open incidents. It names its incident if there are several."""
    incidents = list(open_incidents)
    texts = []
    for incident in incidents:
        if acknowledgement := incident["acknowledgement"]:
            subject = f"Incident {incident['id']}" if len(incidents) > 1 else ""
            texts.append(acknowledgement_text(acknowledgement, subject))
    return texts


def _second_text(at_ms: int) -> str:
    """Return the date and the time of day, without the milliseconds."""
    return time_text(at_ms)[: TIME_OF_DAY.stop] + "Z"


def _in_brackets(text: str) -> str:
    return f" ({text})" if text else ""
