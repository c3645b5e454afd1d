"""The kinds of events that nodes report, and the conversion of events between protobuf and JSON.

Start with ``catalogue``, which lists all kinds. ``decode`` checks the events of a node, and turns each into JSON and a
``facet``, the properties that filters test. ``from_json`` converts the JSON back. ``json_layout`` finds single values
in it. ``proto_kinds`` finds the kind of a protobuf event.
"""
