"""``/ws/events``: the connections of dashboards."""
