"""Long JSON answers that are created in slices, one in each reactor iteration."""

from collections.abc import Iterator

from twisted.web.server import NOT_DONE_YET, Request

from vizd.web.query import Query
from vizd.web.responses import PacedEndpoint, PacedResponse

__all__ = ["SlicedEndpoint", "write_slices"]


async def write_slices(paced: PacedResponse, slices: Iterator[bytes]) -> None:
    """Write the whole body. Each slice is created in its own reactor iteration; slices may be empty."""
    await paced.wait_until_ready()
    for text in slices:
        paced.write(text)
        await paced.wait_until_ready()
    paced.finish()


class SlicedEndpoint(PacedEndpoint):
    """An endpoint whose answer depends only on the query."""

    def slices(self, query: Query) -> Iterator[bytes]:
        """Return the slices of the body, see ``write_slices``.

        :raises ValueError: a parameter is invalid; raised by the call itself, not by the iterator.
        """
        raise NotImplementedError

    def get(self, request: Request) -> int:
        """See ``Endpoint``."""
        slices = self.slices(Query(request.args or {}))
        if self.start_response(request):
            self.run_response(request, write_slices(PacedResponse(request, self._read_scheduler), slices))
        return NOT_DONE_YET
