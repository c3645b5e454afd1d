"""The live stream of clients with a budget (``max_kbps``)."""
