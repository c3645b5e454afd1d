"""Finds out what has happened to a message, which Apprise reduces to true or false.

Apprise catches all errors and only logs them, and it does not show the answers of servers. So this module watches the
log lines of the libraries and the calls of ``requests`` and ``smtplib``, for each thread. They contain the URL, which
has a secret. So only our own words leave this module.
"""

import logging
import math
import re
import smtplib
import socket
import sys
import threading
import warnings
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from typing import Any

import requests
from urllib3.exceptions import InvalidHeader
from urllib3.util import Retry, connection

from vizd.diagnosis.notify.audience import RecipientTracker
from vizd.diagnosis.notify.connection_errors import causes_of, describe_connection_error
from vizd.diagnosis.notify.outcome import Attempt

__all__ = ["Attempt", "observe_attempt", "watch_libraries"]

_PERMANENT_MAIL_CODES = range(500, 600)
_LIBRARIES = ("apprise", "urllib3", "requests", "requests_oauthlib", "oauthlib", "paho", "pika", "slixmpp")
"""Apprise, and the libraries that it sends with. Their log lines and warnings can contain a URL."""

# Log lines of Apprise.
_NO_CONNECTION = re.compile(r"connection error|socket exception", re.IGNORECASE)
_REFUSED_ADDRESS = re.compile(r"SMTP recipient \S+ was refused: (?P<code>\d{3})")

_current = threading.local()
"""Has the ``attempt`` that this thread is making, and the keyword arguments of ``observe_attempt``."""
_send_request = requests.Session.send
"""The original method, which ``watch_libraries`` replaces."""
_send_mail = smtplib.SMTP.sendmail
"""The same for a mail."""
_CONNECT_FUNCTIONS = {module: module.create_connection for module in (connection, socket)}
"""The same for the functions with which ``urllib3`` and ``smtplib`` open a TCP connection."""


class _LostInRedirect(requests.RequestException):
    """A server has redirected a request to a page that has not got the message."""


def observe_attempt(
    send: Callable[[], bool],
    recipients: RecipientTracker,
    *,
    trusts_redirects: bool,
    address_timeout_s: float = math.inf,
    may_connect_slowly: bool = False,
) -> Attempt:
    """Call ``send`` in this thread, and return what has happened. Of several errors, the last one counts.

    :param send: hands a message to Apprise, and returns whether all recipients have accepted it.
    :param recipients: ``send`` has to follow and to update it, except for a mail.
    :param trusts_redirects: the URL says that a redirect is no sign of a lost message.
    :param address_timeout_s: the time in which an address of the host has to connect, before the next one is tried.
    :param may_connect_slowly: if no address has connected in that time, each also gets the rest of Apprise's timeout.
    """
    attempt = Attempt()
    _current.attempt = attempt
    _current.recipients = recipients
    _current.trusts_redirects = trusts_redirects
    _current.address_timeout_s = address_timeout_s
    _current.may_connect_slowly = may_connect_slowly
    try:
        if send():
            # Apprise has recovered from any error that was noted.
            return Attempt()
    except requests.RequestException as error:
        attempt.error = _describe_error(error)
    except Exception as error:
        # A plugin can raise anything, and the text may contain the URL.
        attempt.error = f"Apprise failed with {type(error).__name__}"
    finally:
        _current.attempt = None
    attempt.error = attempt.error or "it did not accept the message"
    attempt.accepted = frozenset(recipients.accepted)
    attempt.refusal = recipients.refusal
    attempt.is_partly_sent = bool(recipients.accepted) or recipients.has_sent_piece
    return attempt


def watch_libraries() -> None:
    """Take over the logging and the requests of Apprise. Nothing else in this program uses ``requests``."""
    any_library = "|".join(_LIBRARIES)
    warnings.filterwarnings("ignore", module=rf"({any_library})\b")
    for name in _LIBRARIES:
        logger = logging.getLogger(name)
        logger.handlers = [_ErrorHandler()]
        logger.propagate = False
    # Apprise logs the errors of a mail server at this level.
    logging.getLogger("apprise").setLevel(logging.DEBUG)
    # Apprise takes no session and no hook. Outside of an attempt, each replacement only calls its original.
    requests.Session.send = _send_observed  # type: ignore[method-assign]
    smtplib.SMTP.sendmail = _send_mail_observed  # type: ignore[method-assign,assignment]
    for module, connect in _CONNECT_FUNCTIONS.items():
        module.create_connection = partial(_connect_observed, connect)  # type: ignore[attr-defined]


class _ErrorHandler(logging.Handler):
    """Notes the errors that Apprise logs in the current attempt, and drops all log lines.

    Apprise logs an error in the ``except`` block that has caught it, so the exception is still known here.
    """

    def emit(self, record: logging.LogRecord) -> None:
        attempt = getattr(_current, "attempt", None)
        if attempt is None or not record.name.startswith("apprise"):
            return
        text = record.getMessage()
        error = sys.exception()
        refusal = _REFUSED_ADDRESS.match(text)
        if refusal:
            attempt.error = f"the mail server refused an address with code {refusal['code']}"
        elif isinstance(error, OSError) and _NO_CONNECTION.search(text):
            attempt.error = _describe_error(error)


def _describe_error(error: OSError) -> str:
    """Return the reason of an error of SMTP or of a connection."""
    for cause in causes_of(error):
        if isinstance(cause, _LostInRedirect):
            return "it redirected the message to another page, such as a login; use the final address"
        if isinstance(cause, smtplib.SMTPAuthenticationError):
            return f"the mail server refused the user or the password with code {cause.smtp_code}"
        if isinstance(cause, smtplib.SMTPRecipientsRefused):
            code, _ = next(iter(cause.recipients.values()))
            return f"the mail server refused an address with code {code}"
        if isinstance(cause, smtplib.SMTPSenderRefused):
            return f"the mail server refused the sender with code {cause.smtp_code}; check from= and the login"
        if isinstance(cause, smtplib.SMTPNotSupportedError):
            return "the mail server offers no STARTTLS or no login; check mode=, the port and the user"
        if isinstance(cause, smtplib.SMTPResponseException):
            return f"the mail server answered with code {cause.smtp_code}"
    return describe_connection_error(error)


def _connect_observed(connect: Callable[..., socket.socket], *arguments: Any, **options: Any) -> socket.socket:
    """Open a TCP connection as ``connect`` does, but try all addresses of the host briefly before waiting for one.

    Otherwise an address that drops packets would delay each message by the long timeout of a slow receiver.
    """
    attempt = getattr(_current, "attempt", None)
    has_timeout = len(arguments) > 1 and isinstance(arguments[1], int | float)
    if attempt is None or not has_timeout:
        return connect(*arguments, **options)
    address, timeout_s, *others = arguments
    brief_s = min(timeout_s, _current.address_timeout_s)
    further_s = timeout_s - brief_s if _current.may_connect_slowly else 0
    for limit_s in filter(None, (brief_s, further_s)):
        with suppress(TimeoutError):
            connected = connect(address, limit_s, *others, **options)
            # The later steps use the timeout of the socket.
            connected.settimeout(timeout_s)
            return connected
    attempt.is_unreachable = True
    raise TimeoutError("timed out")


def _send_observed(self: requests.Session, request: requests.PreparedRequest, **options: Any) -> requests.Response:
    """Send a request as ``requests`` does, and note its answer in the current attempt.

    :raises _LostInRedirect: a redirect has lost the message. Apprise takes this for an error of the connection.
    """
    attempt = getattr(_current, "attempt", None)
    if attempt is None:
        return _send_request(self, request, **options)
    earlier_error = attempt.error
    response = _send_request(self, request, **options)
    if response.status_code >= HTTPStatus.MULTIPLE_CHOICES:
        attempt.error = f"it answered with HTTP status {response.status_code}"
        attempt.retry_after_s = _retry_after_s(response)
    elif response.history:
        # ``requests`` has sent each further step of the redirect through this function. Their statuses are no errors.
        attempt.error = earlier_error
        if not _current.trusts_redirects and _is_lost_in_redirect(request, response):
            raise _LostInRedirect
    return response


def _send_mail_observed(
    self: smtplib.SMTP, sender: str, addresses: Sequence[str], *arguments: Any, **options: Any
) -> dict[str, tuple[int, bytes]]:
    """Send a mail as ``smtplib`` does, but only to the recipients of the current attempt, and note who accepts it.

    Apprise can't do this: it sends to ``cc`` and ``bcc`` in one transaction with an address of ``to``.
    """
    if getattr(_current, "attempt", None) is None:
        return _send_mail(self, sender, addresses, *arguments, **options)
    recipients: RecipientTracker = _current.recipients
    # An address of ``cc`` is in each transaction, and a server may ban a client for repeated refusals.
    included = [address for address in addresses if recipients.includes(address) and not recipients.is_refused(address)]
    if not included:
        return {}
    try:
        refused = _send_mail(self, sender, included, *arguments, **options)
    except smtplib.SMTPRecipientsRefused as error:
        _note_refusals(error.recipients, recipients)
        raise
    _note_refusals(refused, recipients)
    for address in included:
        if address not in refused:
            recipients.note_accepted(address)
    return refused


def _note_refusals(answers: Mapping[str, tuple[int, bytes]], recipients: RecipientTracker) -> None:
    for address, (code, _) in answers.items():
        if code in _PERMANENT_MAIL_CODES:
            recipients.note_refused(address)


def _is_lost_in_redirect(request: requests.PreparedRequest, final_response: requests.Response) -> bool:
    # 301, 302 and 303 turn a POST into a GET without a body. 307 and 308 keep it, but a login page takes any.
    final_request = final_response.request
    has_lost_body = final_request.method != request.method
    has_new_path = final_request.path_url.rstrip("/") != request.path_url.rstrip("/")
    is_page = final_response.headers.get("Content-Type", "").startswith("text/html")
    return has_lost_body or (has_new_path and is_page)


def _retry_after_s(response: requests.Response) -> float:
    """Return the pause that an answer asks for; 0 if it asks for none, or in an invalid way."""
    try:
        return Retry().parse_retry_after(response.headers.get("Retry-After", "0"))
    except InvalidHeader, ValueError, OverflowError:
        return 0
