"""All actions of one daemon."""

from dataclasses import dataclass

from vizd.actions.acknowledgements import AcknowledgementActions
from vizd.actions.removals import RemovalActions
from vizd.actions.silences import SilenceActions

__all__ = ["Actions"]


@dataclass(frozen=True, slots=True)
class Actions:
    """The actions, by their subject."""

    silences: SilenceActions
    acknowledgements: AcknowledgementActions
    removals: RemovalActions
