"""The log that several daemons share: each of them appends to one Redis stream, and reads all of it.

``log`` has the class that the daemon uses, and ``base_log`` its history. ``startup`` finds the position from which it
starts. ``scripts`` and ``entry`` define what is stored in Redis. ``connector`` finds the server, ``writer`` appends to
the stream, and ``reader`` reads it. ``ownership`` makes sure that only one daemon appends the events of a node.
``keyframe_uploader`` stores the ``keyframes`` from which later daemons start.
"""
