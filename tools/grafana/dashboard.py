"""The whole dashboard: its settings, its variables and its rows."""

import json
from typing import Any

from tools.grafana.cluster_rows import CLUSTER_ROWS
from tools.grafana.daemon_rows import DAEMON_ROWS
from tools.grafana.panels import DATASOURCE, layout

__all__ = ["dashboard_json"]


def dashboard_json() -> str:
    """Return the file that users import into Grafana."""
    variables = [
        {
            "name": "datasource",
            "label": "Prometheus",
            "type": "datasource",
            "query": "prometheus",
            # Without it, Grafana takes the first Prometheus by its name.
            "current": {"text": "default", "value": "default"},
        },
        _label_variable("job", "norikv_vizd_build_info"),
        _label_variable("instance", 'norikv_vizd_build_info{job=~"$job"}'),
    ]
    dashboard = {
        "title": "norikv-vizd",
        "uid": "norikv-vizd",
        "description": "A NoriKV cluster, and the daemon that watches it; see docs/howto/grafana.md.",
        "tags": ["norikv"],
        "schemaVersion": 39,
        "version": 1,
        "editable": True,
        "graphTooltip": 1,  # All plots show the time of the pointer.
        "refresh": "10s",
        "time": {"from": "now-1h", "to": "now"},
        "templating": {"list": variables},
        "annotations": {"list": []},
        "links": [],
        "panels": list(layout([*CLUSTER_ROWS, *DAEMON_ROWS])),
    }
    return json.dumps(dashboard, indent=1) + "\n"


def _label_variable(label: str, selector: str) -> dict[str, Any]:
    """Return a variable that selects one, several or all values of a label."""
    query = f"label_values({selector}, {label})"
    return {
        "name": label,
        "label": label.capitalize(),
        "type": "query",
        "datasource": DATASOURCE,
        "query": {"query": query, "refId": label},
        "definition": query,
        "refresh": 2,  # At each change of the time range.
        "includeAll": True,
        # By default, All is the values of the time range, which lack a daemon that has not answered in it.
        "allValue": ".*",
        "multi": True,
        "current": {"text": "All", "value": "$__all"},
        "sort": 1,
    }
