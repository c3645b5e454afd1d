"""The client library: it reads from a daemon, and publishes to one. Only ``tx`` imports Twisted.

Programs start with ``api``, ``subscriber`` or ``publisher``. ``docs/reference/client.md`` says which names are public.

Requests over HTTP
    ``api`` makes the requests with an ``http_client``, and ``incidents`` has the types of some answers.

The live stream over WebSocket
    ``subscriber`` is for asyncio, and ``tx.subscriber`` for Twisted. Both extend ``follower``, which reconnects, and
    each brings its own ``websocket_connection``. A program passes a ``subscription``, and receives ``messages``.

Publishing over gRPC
    A ``publisher`` turns each event into bytes with ``encode``, and adds it to its ``outbox``: a lock around the
    ``buffer`` and the ``newest_transitions``. On a ``thread``, its ``sender`` opens one ``stream`` after the other,
    which sends them at the times of the ``window_clock``. ``received_status`` tells why a stream has ended,
    ``reconnect`` waits between two streams, and ``stats`` has the counters. ``disk_probe`` reports on the disk.
    ``life_cycle`` has the states of a publisher, from ``start`` to each kind of end. ``simulated`` creates the
    publishers of the simulator and of a replay.

Single calls over gRPC
    ``operator_requests`` and ``connected_nodes`` serve ``vizctl`` and the simulator, by means of ``grpc_calls``.

Shared by several of these
    ``address``, ``credentials``, ``errors``, ``tls_advice``, ``backoff`` and ``timestamps``.
"""
