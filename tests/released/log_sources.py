"""The ``source`` of each line that the daemon can log. Users filter the log by it."""

import ast
import importlib
import json
import logging
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from twisted.logger import Logger

import vizd
from vizd.monitoring.log_format import FORMATS

__all__ = ["log_sources"]

_METHODS = ("debug", "info", "warn", "warning", "error", "exception", "critical", "failure", "emit")
_PLACEHOLDER = re.compile(r"\{[^}]*\}|%\w")


def log_sources() -> dict[str, list[str]]:
    """Return all sources, each with the formats of its messages. Formats without any word are left out."""
    root = Path(vizd.__path__[0])
    found: dict[str, set[str]] = {}
    texts = {
        importlib.import_module(".".join(path.relative_to(root.parent).with_suffix("").parts)): text
        for path in root.rglob("*.py")
        if re.search(r"(?i)_log\.|logger[.(]", text := path.read_text(encoding="utf-8"))
    }
    for module, text in texts.items():
        for namespace, formats in _calls(module, ast.parse(text)):
            source = json.loads(FORMATS["json"]({"log_namespace": namespace}))["source"]
            with_words = (each for each in formats if re.search(r"\w", _PLACEHOLDER.sub("", each)))
            found.setdefault(source, set()).update(with_words)
    return {source: sorted(found[source]) for source in sorted(found)}


def _calls(module: Any, tree: ast.Module) -> Iterator[tuple[str, list[str]]]:
    """Yield the namespace and the literal arguments of each call of a logger."""
    for statement in tree.body:
        classes = []
        # A zope interface is written as a class, but is not a type.
        if isinstance(statement, ast.ClassDef) and isinstance(getattr(module, statement.name), type):
            classes = _leaves(getattr(module, statement.name))
        for node in ast.walk(statement):
            match node:
                case ast.Call(ast.Attribute(ast.Name(name), method)) if method in _METHODS:
                    loggers = [getattr(module, name, None)]
                case ast.Call(ast.Attribute(ast.Attribute(ast.Name("self"), name), method)) if method in _METHODS:
                    loggers = [each.logger.fget(each) for each in classes if name == "logger"]
                case _:
                    continue
            formats = [str(each.value) for each in node.args[:2] if isinstance(each, ast.Constant)]
            for logger in loggers:
                if isinstance(logger, Logger | logging.Logger):
                    yield logger.namespace if isinstance(logger, Logger) else logger.name, formats


def _leaves(of: type) -> list[type]:
    """Return the classes of the instances. The logger of an endpoint depends on its class."""
    subclasses = [each for each in type.__subclasses__(of) if each.__module__.startswith("vizd.")]
    return [leaf for each in subclasses for leaf in _leaves(each)] or [of]
