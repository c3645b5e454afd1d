"""The gRPC port, on which nodes publish their events and operators send their requests.

``service`` is the Twisted service. It starts ``server`` in a thread. ``methods`` connects each method with its
handler, and ``access`` checks each call.

``publish`` handles the streams of the nodes by the rules of ``registry``, and ``receiver`` appends their events to the
``inbox``. Each tick of a timer moves them from there to the log. ``allowance`` and ``turns`` decide how much each node
may deliver in a tick, and ``ack_pacer`` when the stored events are acked.

``operator_calls`` and ``node_queries`` handle the other calls.
"""
