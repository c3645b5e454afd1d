"""Tests of the documentation against the code and a real daemon."""

from pathlib import Path

DOCS = Path(__file__).resolve().parents[2] / "docs"
