"""Compares what two versions of the diagnosis say about the same stories and recordings.

``versions`` provides the code of each side, and runs ``transcribe`` with it. ``report`` compares the transcripts.
"""
