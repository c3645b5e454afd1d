"""What the notifier has done, as a window stores it among the requests of operators.

So all daemons of a log know it, also after a restart. The structs are a stored format, with the rules of ``requests``.
Earlier releases skip them.
"""

import msgspec

__all__ = ["Delivery", "ListedReceiver", "NotifierRecord", "Reported", "Roster", "Subject"]


class Subject(msgspec.Struct, frozen=True):
    """What a message says about one incident.

    :ivar incident: its id; ``None`` for a problem of the daemon itself.
    :ivar kind: such as ``page``; see ``vizd.messages.notifications``.
    """

    incident: str | None
    title: str
    kind: str


class Reported(msgspec.Struct, frozen=True):
    """The failing receiver that a message is about.

    :ivar since_ms: when it began to fail.
    :ivar is_over: the message ends the warning.
    """

    key: str
    name: str
    since_ms: int
    is_over: bool = False


class Delivery(msgspec.Struct, frozen=True, omit_defaults=True, tag_field="kind", tag="delivery"):
    """One attempt to send a message, or the start of its wait. Times are those of the daemon's clock.

    :ivar key: that of the receiver, and ``receiver`` its name.
    :ivar result: ``sent``, ``failed`` or ``held``.
    :ivar failing_ms: if no recipient of the receiver works: from the start of the attempt to the end of the pause that
        the receiver has asked for.
    :ivar follows_loss: earlier records could not be stored.
    :ivar is_copy: other recipients of the receiver have got the message already.
    """

    at_ms: int
    key: str
    receiver: str
    subjects: tuple[Subject, ...]
    result: str
    reason: str | None = None
    failing_ms: tuple[int, int] | None = None
    reported: Reported | None = None
    follows_loss: bool = False
    is_copy: bool = False


class ListedReceiver(msgspec.Struct, frozen=True):
    """A line of ``--notify-file``, without its URL.

    :ivar name: such as ``line 2 (Slack)``.
    :ivar severity: the lowest that it gets.
    """

    key: str
    name: str
    severity: str
    is_pager: bool


class Roster(msgspec.Struct, frozen=True, tag_field="kind", tag="roster"):
    """The receivers of the daemon that sends, from this window on.

    :ivar salt: a secret of the log, from which the ``receiver_id`` of each key is made; empty: the last one stays.
    """

    receivers: tuple[ListedReceiver, ...]
    salt: str = ""


NotifierRecord = Delivery | Roster
