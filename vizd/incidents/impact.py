"""The sentences about the impact of an incident."""

from vizd.incidents.incident import Impact
from vizd.verdicts.phrases import duration_text, shard_count

__all__ = ["impact_sentences"]


def impact_sentences(impact: Impact) -> list[str]:
    """Return what has happened to writes, in the past tense; nothing if no shard has stopped or was at risk."""
    sentences = []
    if impact.shards:
        template = f"{{shards}} took no writes for [|up to ]{duration_text(impact.no_writes_ms)}."
        sentences.append(shard_count(template, impact.shards))
    if impact.unknown_shards:
        template = f"{{shards}} probably took no writes for [|up to ]{duration_text(impact.unknown_ms)}."
        sentences.append(shard_count(template, impact.unknown_shards))
    return sentences
