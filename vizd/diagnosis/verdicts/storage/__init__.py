"""Whether nodes store the writes of their clients, by their fsyncs and by their own counters."""
