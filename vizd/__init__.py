"""norikv-vizd: a live view into a running NoriKV cluster. It has two halves.

The *stream* receives, stores and serves events. The *diagnosis* concludes from them: ``verdicts``, ``engines``,
``findings``, ``incidents``, ``availability``, ``archive`` and ``notify``. The stream imports nothing of the diagnosis;
``daemon`` connects them. Read the stream in the order in which an event passes it:

- receive: ``ingest.publish``, ``events.decode``, ``ingest.inbox``
- store: ``coalescer``, ``eventlog.window_builder``, ``eventlog.memory`` (the ring buffer), ``state.newest.projection``
- serve: ``stream.session``, ``stream.groups``, ``stream.frames``, ``web.websocket.protocol``, ``web.endpoints.history``

``docs/internals/architecture.md`` describes each step, and the design.
"""

__version__ = "3.3.0"
