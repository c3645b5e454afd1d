"""Generated protobuf modules, and nothing else: see ``tools/generate.py``."""
