"""The gRPC port, on which nodes publish their events and operators send their requests.

``service`` is the Twisted service, and ``server`` the thread that it starts. ``publish`` handles the streams of the
nodes by the rules of ``registry``, and appends their events to the ``inbox``. ``allowance`` and ``turns`` decide how
much each node may deliver in a tick.
"""
