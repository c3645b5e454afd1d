"""Limits for the connections and calls of the gRPC port.

gRPC applies the limits for connections itself, and does not report what it closes. ``access`` applies those for
auxiliary calls, rates and metadata.
"""

import resource
from dataclasses import dataclass

__all__ = ["Limits"]

_OPEN_FILES_DIVISOR = 2
"""gRPC may use half of the files that the process can open. The rest is for HTTP: dashboards and health checks."""
_MIN_CLIENT_PING_INTERVAL_MS = 5_000
"""Nodes may send pings as well, at most this often. gRPC's default of five minutes would close their connections."""
_MAX_RECEIVED_BYTES = 4 << 20
"""gRPC ends a call with a longer message itself, and does not tell the daemon why. So this is above the limit that
``parse_request`` applies. Flow control lets a peer send this much in any case."""


@dataclass(frozen=True, slots=True)
class Limits:
    """What clients may use of the gRPC port. No option changes these; tests pass smaller ones.

    :ivar connections: concurrent connections on all addresses together, fewer if the process can open too few files.
        gRPC closes further ones immediately. There are more than ``calls``, so that each call can have its own.
    :ivar calls: concurrent calls of all methods; a further call ends with RESOURCE_EXHAUSTED.
    :ivar calls_per_connection: concurrent calls on one connection: the minimum that HTTP/2 recommends. Clients delay
        further calls.
    :ivar auxiliary_calls: concurrent calls of all methods but ``Publish``. They are short, and those of health need no
        token, so they must not use up the calls of nodes.
    :ivar auxiliary_calls_per_address: the same for one address.
    :ivar streams_per_s: average rate of new streams of nodes from one address. A node that is refused repeatedly opens
        one every two seconds.
    :ivar streams_burst: new streams at once, for example when a whole cluster behind one address reconnects.
    :ivar auxiliary_calls_per_s: average rate of auxiliary calls from one address: enough for probes and for users.
    :ivar auxiliary_calls_burst: new auxiliary calls at once.
    :ivar handshake_s: time from the first byte of TCP to the end of the TLS handshake and the settings of HTTP/2.
    :ivar idle_s: a connection without a call is closed after this time, even if it sends other frames.
    :ivar ping_s: the daemon sends a ping if it has received nothing for this time.
    :ivar pong_s: time to answer a ping.
    :ivar metadata_bytes: size of the metadata of a call. A token has a few hundred bytes at most.
    """

    connections: int = 5_000
    calls: int = 4_096
    calls_per_connection: int = 100
    auxiliary_calls: int = 256
    auxiliary_calls_per_address: int = 32
    streams_per_s: float = 100.0
    streams_burst: int = 4_096
    auxiliary_calls_per_s: float = 20.0
    auxiliary_calls_burst: int = 100
    handshake_s: float = 10.0
    idle_s: float = 60.0
    ping_s: float = 20.0
    pong_s: float = 10.0
    metadata_bytes: int = 8_192

    def channel_options(self, address_count: int) -> list[tuple[str, int]]:
        """Return the options for ``grpc.aio.server``.

        :param address_count: the number of addresses to listen on.
        """
        # gRPC applies its limit to each listening address separately.
        connections_per_listener = max(1, self._possible_connections() // address_count)
        pong_ms = _ms(self.pong_s)
        return [
            # With SO_REUSEPORT a second daemon could bind the same port, and would receive half of the nodes.
            ("grpc.so_reuseport", 0),
            ("grpc.max_allowed_incoming_connections", connections_per_listener),
            ("grpc.max_concurrent_streams", self.calls_per_connection),
            ("grpc.max_receive_message_length", _MAX_RECEIVED_BYTES),
            ("grpc.max_metadata_size", self.metadata_bytes),
            # If the two limits differ, gRPC refuses some of the calls between them at random.
            ("grpc.absolute_max_metadata_size", self.metadata_bytes),
            ("grpc.server_handshake_timeout_ms", _ms(self.handshake_s)),
            ("grpc.max_connection_idle_ms", _ms(self.idle_s)),
            # Pings find peers that have disappeared without closing the connection.
            ("grpc.keepalive_time_ms", _ms(self.ping_s)),
            # gRPC has two timeouts for the answer, and uses the longer one.
            ("grpc.keepalive_timeout_ms", pong_ms),
            ("grpc.http2.ping_timeout_ms", pong_ms),
            ("grpc.http2.min_ping_interval_without_data_ms", _MIN_CLIENT_PING_INTERVAL_MS),
            ("grpc.keepalive_permit_without_calls", 1),
        ]

    def _possible_connections(self) -> int:
        """Return ``connections``, or fewer if the process can't open enough files."""
        max_files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        if max_files == resource.RLIM_INFINITY:
            return self.connections
        return min(self.connections, max_files // _OPEN_FILES_DIVISOR)


def _ms(seconds: float) -> int:
    return round(seconds * 1000)
