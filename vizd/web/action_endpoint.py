"""The base class of the endpoints that change something. Only operators may call them."""

import json
from collections.abc import Mapping
from typing import Any, cast

import msgspec
from twisted.internet.defer import ensureDeferred
from twisted.web.server import NOT_DONE_YET, Request

from vizd.actions.all_actions import Actions
from vizd.actions.errors import ActionError, Reason
from vizd.actions.store import Caller
from vizd.web.admission import Refused
from vizd.web.api_endpoint import ApiEndpoint
from vizd.web.base_endpoint import internal_error, send_json
from vizd.web.http_channel import MAX_BODY_BYTES, BoundedRequest
from vizd.web.parts import DaemonParts
from vizd.web.query import InvalidParameter

__all__ = ["ActionEndpoint", "Body", "read_body"]

_RETRY_S = 5
"""The ``Retry-After`` while the log stores nothing."""
_STATUS_AND_CODE = {
    Reason.INVALID: (400, "parameter"),
    Reason.NOT_FOUND: (404, "not_found"),
    Reason.CONFLICT: (409, "conflict"),
    Reason.TOO_MANY: (409, "too_many_silences"),
    Reason.UNAVAILABLE: (503, "not_stored"),
    Reason.UNCONFIRMED: (503, "unconfirmed"),
}
_MAX_ERROR_CHARACTERS = 200
"""An error of the decoder quotes the name of a field, which a client can make very long."""


class Body(msgspec.Struct, forbid_unknown_fields=True):
    """The JSON of a request. A mistyped field is an error, since a silence without ``nodes`` is for all of them."""


def read_body[B: Body](request: Request, body_type: type[B]) -> B:
    """Return the body of a request; an empty one counts as ``{}``.

    Its ``Content-Type`` does not matter. ``curl -d`` sends that of a form, and a form of another site has no token.

    :raises Refused: it is too long, or has another shape.
    """
    content = cast(BoundedRequest, request).body
    if len(content) > MAX_BODY_BYTES:
        raise Refused(413, "too_large", f"the body is too long: send at most {MAX_BODY_BYTES:,} bytes")
    try:
        text = content.decode(json.detect_encoding(content))
        return msgspec.json.decode(text.strip() or "{}", type=body_type)
    except (ValueError, msgspec.DecodeError, RecursionError) as error:
        fields = ", ".join(body_type.__struct_fields__)
        advice = f"send a JSON object, whose fields are {fields}" if fields else "send none"
        problem = str(error)[:_MAX_ERROR_CHARACTERS]
        raise Refused(400, "parameter", f"the body is invalid ({problem}): {advice}") from None


class ActionEndpoint(ApiEndpoint[DaemonParts]):
    """An endpoint that answers when its action is stored. A subclass implements ``act``."""

    is_costly = False
    is_compressed = False
    log_source = "actions"

    async def act(self, request: Request, actions: Actions, caller: Caller) -> Mapping[str, Any]:
        """Do what the request asks for, and return the answer.

        :raises Refused: the request is invalid.
        :raises ActionError: the action has failed.
        """
        raise NotImplementedError

    def before_get(self, request: Request) -> None:
        """Leave the query to ``get``, which first checks the caller."""

    def get(self, request: Request) -> int:
        actions = self.parts.actions
        if actions is None:
            raise Refused(403, "read_only", "an incident file accepts no action: use the address of the daemon")
        address = self.client_of(request).address
        name = self._admission.check_operator(self.authorization_values(request), address)
        # If ``?nodes=2`` were ignored, the whole cluster would be silenced.
        known_names = self.operation.query_names
        if any(not name.startswith("_") and name not in known_names for name in self.query(request).names):
            allowed = f"only {' and '.join(known_names)} in its" if known_names else "no"
            raise Refused(400, "parameter", f"this action takes {allowed} query: put its fields into a JSON body")
        ensureDeferred(self._answer(request, actions, Caller(name, address)))
        return NOT_DONE_YET

    async def _answer(self, request: Request, actions: Actions, caller: Caller) -> None:
        """Act and answer. If the client leaves, the action goes on, and is logged."""
        # This fires when the client disconnects. Nothing may be written after that.
        closed = request.notifyFinish().addErrback(lambda _: None)
        result = await self._try_to_act(request, actions, caller)
        if closed.called:
            return
        if isinstance(result, Refused):
            self.finish_with_refusal(request, result)
        else:
            request.write(send_json(request, self.operation.status, result))
            request.finish()

    async def _try_to_act(self, request: Request, actions: Actions, caller: Caller) -> Mapping[str, Any] | Refused:
        try:
            return await self.act(request, actions, caller)
        except Refused as why:
            return why
        except InvalidParameter as error:
            return Refused(400, "parameter", str(error))
        except ActionError as error:
            status, code = _STATUS_AND_CODE[error.reason]
            return Refused(status, code, error.text, _RETRY_S if status == 503 else None)
        except Exception:
            self.logger.failure("{path} failed", path=self.operation.path)
            return internal_error()
