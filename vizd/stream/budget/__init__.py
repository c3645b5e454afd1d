"""The live stream of clients with a budget: a limit of their bandwidth, ``max_kbps``.

Such a client receives every transition, and the count of all events. Of phases and gauges, which this package calls
values, it receives the newest of each key as soon as the budget allows. Merging them in this way is called conflation.
``docs/reference/websocket.md``, "Budgets", has the promises.

    cursor              one client, in all its modes; start here
    catch_up            behind the head: transitions and counts, in the batches of ``catch_up_reader``
    initial_state       at the head: the start of the state
    joined_stream       then: the client in a stream
    conflated_stream    the batches that equal clients share; ``backlog`` has the events that wait
    stream_budget       how large these batches may be
    budget_reader       the place of a client in that stream
    remaining_state     beside that stream: the rest of the state

A client changes streams with each filter, pause and connection. ``unsent_state`` and ``client_budget`` carry over what
it still has to receive, and what it was sent recently.
"""
