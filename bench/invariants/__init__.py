"""Checks the delivery invariants with real clients of a real daemon.

The delivered windows and the declared gaps of each client have to be the whole log, in order and without repetition.
``bench/README.md`` describes the invariants and how to run the test. The modules, in the order of the data flow:

    events      creates each event as a pure function of its node and its seq
    publishers  processes that publish these events, are killed, restart and resend events that were not acked
    wire        a WebSocket that reads only on request
    client      the actions of a client, recorded in its transcript; ``kinds`` has the behaviours
    received    converts a message to a record of the transcript
    fleet       processes of clients
    transcript  the file format
    log         the log, as received by the reference client
    walk        matches a transcript with the log
    validators, gaps, histories, budgets, http_history
                one validator for each invariant
    conditions  the validators for the whole run
    run, report the whole run, and its report
"""
