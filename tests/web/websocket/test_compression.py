"""``permessage-deflate``, on real sockets."""

import json
import zlib

from twisted.internet.threads import deferToThread
from twisted.trial.unittest import SynchronousTestCase
from websockets.extensions.permessage_deflate import ClientPerMessageDeflateFactory
from websockets.frames import Frame, Opcode
from websockets.sync.client import ClientConnection

from tests.support.processes.daemon import close_of, hear, hear_events, send_bytes
from tests.support.web.port_case import UPGRADE, PortCase, Secured, read_frame
from vizd.web.websocket.compression import select_offer

SELECTED = "permessage-deflate; server_no_context_takeover"


def send_compressed(ws: ClientConnection, *fragments: bytes) -> None:
    """Send one message whose fragments are already compressed."""
    for index, fragment in enumerate(fragments):
        frame = Frame(Opcode.CONT if index else Opcode.TEXT, fragment, fin=index == len(fragments) - 1)
        data = bytearray(frame.serialize(mask=True))
        data[0] |= 0 if index else 0x40  # The bit of a compressed message.
        send_bytes(ws, bytes(data))


class OfferTests(SynchronousTestCase):
    def test_the_first_offer_that_can_read_shared_messages_is_selected(self) -> None:
        for header, selected in {
            "permessage-deflate; client_max_window_bits": SELECTED,
            "permessage-deflate; client_no_context_takeover": f"{SELECTED}; client_no_context_takeover",
            'permessage-deflate; server_max_window_bits="15"': f"{SELECTED}; server_max_window_bits=15",
            "permessage-deflate; server_max_window_bits=10, permessage-deflate": SELECTED,
            "permessage-deflate; server_max_window_bits=10": None,
            "permessage-deflate; unknown": None,
            "x-webkit-deflate-frame": None,
            "permessage-deflate," * 100: None,
        }.items():
            self.assertEqual(select_offer(header), selected, header)


class CompressionTests(PortCase):
    def two_batches(self, offer: bytes = b"permessage-deflate") -> list[bytes]:
        """Return the payloads of two batches of 100 events, as they are sent."""
        with self.dial() as raw, raw.makefile("rb") as received:
            request = UPGRADE % self.port
            raw.sendall(request.removesuffix(b"\r\n") + b"Sec-WebSocket-Extensions: %s\r\n\r\n" % offer)
            while received.readline().strip():
                pass
            read_frame(received)
            payloads = []
            for _ in range(2):
                self.append(count=100)
                payloads.append(read_frame(received)[1])
            return payloads

    async def test_each_batch_can_be_inflated_alone(self) -> None:
        for payload in await deferToThread(self.two_batches):
            text = zlib.decompressobj(-zlib.MAX_WBITS).decompress(payload)
            self.assertEqual(len(json.loads(text)["data"]["events"]), 100)
            self.assertLess(len(payload), len(text) / 4)

    async def test_an_overloaded_daemon_does_not_compress(self) -> None:
        self.log.listen(lambda _: setattr(self.turns, "is_overloaded", lambda: True))
        for payload in await deferToThread(self.two_batches):
            self.assertEqual(json.loads(payload)["type"], "batch")

    async def test_a_client_with_an_invalid_offer_is_served_without_compression(self) -> None:
        for payload in await deferToThread(self.two_batches, b"permessage-deflate; unknown"):
            self.assertEqual(json.loads(payload)["type"], "batch")

    async def test_clients_with_and_without_compression_share_a_stream_and_a_budget(self) -> None:
        def run(query: str) -> None:
            with self.client(query, compression="deflate") as compressed, self.client(query) as plain:
                agreed = compressed.response.headers["Sec-WebSocket-Extensions"]
                self.assertEqual(agreed, SELECTED)
                hear(compressed)
                hear(plain)
                self.append(count=100)
                self.assertEqual(hear_events(compressed, 1), hear_events(plain, 1))

        for query in ("", "?json=true&max_kbps=100"):
            await deferToThread(run, query)

    async def test_a_client_that_offers_to_keep_no_context_has_this_confirmed(self) -> None:
        def talk(ws: ClientConnection) -> str:
            return ws.response.headers["Sec-WebSocket-Extensions"]

        agreed = await self.talk(talk, extensions=[ClientPerMessageDeflateFactory(client_no_context_takeover=True)])
        self.assertEqual(agreed, f"{SELECTED}; client_no_context_takeover")

    async def test_messages_may_end_with_a_final_block(self) -> None:
        def talk(ws: ClientConnection) -> None:
            hear(ws)
            for _ in range(2):
                send_compressed(ws, zlib.compress(b'{"type":"ping"}', wbits=-zlib.MAX_WBITS) + b"\x00")
                self.assertEqual(hear(ws)["type"], "pong")

        await self.talk(talk, compression="deflate")

    async def test_each_message_may_inflate_to_64_kib(self) -> None:
        def talk(ws: ClientConnection) -> None:
            hear(ws)
            for _ in range(2):
                ws.send('{"type":"ping"}'.ljust(65_536))
                self.assertEqual(hear(ws)["type"], "pong")
            ws.send('{"type":"ping"}'.ljust(65_537))
            self.assertEqual(close_of(ws)[:2], ([], 1009))

        await self.talk(talk, compression="deflate")

    async def close_code_after(self, *fragments: bytes) -> int:
        """Send these fragments as one compressed message, and return the code with which the daemon closes."""

        def talk(ws: ClientConnection) -> int:
            hear(ws)
            send_compressed(ws, *fragments)
            return close_of(ws)[1]

        return await self.talk(talk, compression="deflate")

    async def test_a_message_that_cannot_be_inflated_closes_the_connection(self) -> None:
        self.assertEqual(await self.close_code_after(b"\xff" * 10), 1007)

    async def test_fragments_that_inflate_to_nothing_count_for_the_limit(self) -> None:
        empty_blocks = b"\x00\x00\x00\xff\xff" * 8_000
        self.assertEqual(await self.close_code_after(empty_blocks, empty_blocks + b"\xff"), 1009)


class SecuredCompressionTests(Secured, CompressionTests):
    """The same with TLS, whose frames are not written directly to the socket."""
