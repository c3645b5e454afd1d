"""Generators of files in this repository. They are not installed; ``tools/generate.py`` runs them."""
