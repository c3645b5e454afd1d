"""Marks the lines that this process runs. Python imports this module at its start if it is on ``PYTHONPATH``.

It imports nothing that Python has not loaded by then, except ``mmap``.
"""

import marshal
import mmap
import os
import sys


def _measure(folder: str) -> None:
    with open(f"{folder}/ranges", "rb") as file:  # noqa: PTH123
        ranges = marshal.load(file)
    with open(f"{folder}/marks", "r+b") as file:  # noqa: PTH123
        marks = memoryview(mmap.mmap(file.fileno(), 0))
    monitoring, tool = sys.monitoring, sys.monitoring.COVERAGE_ID

    def started(code, _offset):
        if code.co_filename in ranges:
            marked = marks[slice(*ranges[code.co_filename])]
            if not all(marked[line] for _, _, line in code.co_lines() if line and line < len(marked)):
                monitoring.set_local_events(tool, code, monitoring.events.LINE)
        return monitoring.DISABLE

    def reached(code, line):
        begin, end = ranges[code.co_filename]
        if begin + line < end:  # The file can have grown since the tests began.
            marks[begin + line] = 1
        return monitoring.DISABLE

    monitoring.use_tool_id(tool, "line_coverage")
    monitoring.register_callback(tool, monitoring.events.PY_START, started)
    monitoring.register_callback(tool, monitoring.events.LINE, reached)
    monitoring.set_events(tool, monitoring.events.PY_START)


if __name__ == "sitecustomize" and hasattr(sys, "monitoring"):
    _measure(os.environ["LINE_COVERAGE_FOLDER"])
