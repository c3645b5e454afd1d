"""``vizctl``, the command-line client of the daemon.

``start`` is its entry point, ``main`` joins the ``commands``, and ``top`` has the screen of ``vizctl top``.
``workbench`` judges, queries and converts whole runs. The other modules are what the commands share:

- parsing the options: ``options``, ``grpc_options``, ``filters``, ``times`` and ``file_source``
- further requests to the daemon: ``lookup``, ``last_events`` and ``nodes_over_http``
- running and printing: ``running``, ``output`` and ``progress``
- turning answers into text: ``event_text``, ``incident_text``, ``shard_text``, ``table_text``, ``spreadsheet`` and
  ``text``
"""
