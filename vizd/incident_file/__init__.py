"""Incident files: the events of a time span, and the state before it. See ``docs/reference/incident-file.md``.

- The format: ``chunks``, with what ``stored`` adds about the daemon's log. ``writer`` writes it, and ``reader`` reads
  it within the limits of ``decoded_size``.
- For ``vizctl export``: ``export`` fetches a file, ``content`` checks it, and ``atomic_file`` saves it.
- For looking at a file: ``log`` serves it as a log. If it has only events, its windows are ``inferred``.
- ``replay`` publishes its events to a daemon again.
"""
