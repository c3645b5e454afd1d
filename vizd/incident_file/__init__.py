"""Incident files: the events of a time span, and the state before it. See ``docs/reference/incident-file.md``.

- The format: ``chunks`` defines the checksummed parts of a file, and ``stored`` its index and keyframes.
- ``writer`` writes a file, and ``reader`` reads one. ``decoded_size`` limits the memory for that.
- For ``vizctl export``: ``export`` fetches a file, ``content`` checks it, and ``atomic_file`` saves it.
- For opening a file: ``log`` serves it as a log, whose windows ``blocks`` decodes. ``inferred`` makes the windows of a
  file that has no index.
- ``replay`` publishes its events to a daemon again.
"""
