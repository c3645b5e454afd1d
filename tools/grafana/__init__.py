"""The source of the Grafana dashboard. ``tools/generate.py`` writes it to ``docs/grafana/norikv-vizd.json``.

``cluster_rows`` and ``daemon_rows`` list the panels, which they build from ``queries`` and ``colors``. ``panels`` and
``dashboard`` turn them into JSON.
"""
