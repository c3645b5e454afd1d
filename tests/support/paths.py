"""Files and folders of the repository that tests read."""

from pathlib import Path

ROOT = Path(__file__).parents[2]
REAL = ROOT / "tests" / "real"
"""Recordings of real NoriKV clusters."""
NODE_CRASH = ROOT / "tests" / "incident_file" / "node-crash.viz"
"""An incident file of a simulated cluster."""
