"""All public names of the program, each with what its users depend on, such as a type, a default or a number."""

import ast
import importlib
import inspect
import pkgutil
import re
import textwrap
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import click
from google.protobuf.descriptor import FieldDescriptor

import vizd.client
from tools.tables import markdown
from vizd.cli.main import vizctl
from vizd.monitoring.metric_definitions import METRICS
from vizd.sim.scenarios import SCENARIOS
from vizd.sim.scenarios.real_nodes import REAL_NODE_SCENARIOS
from vizd.tap import Options
from vizd.web.routes import asyncapi, openapi
from vizd.wire.vizd_pb2 import DESCRIPTOR

__all__ = ["REQUIRED", "Names", "documented", "public_names"]

Names = dict[str, dict[str, str]]
"""By subject, then by name."""
Named = Iterator[tuple[str, str]]

REQUIRED = ", required"
"""Follows the type of a parameter that a request must have. The parts of a path do not get it."""
CLIENT_PAGES = [
    Path(__file__).parents[2] / "docs" / name
    for name in ("reference/client.md", "reference/http.md", "howto/python.md")
]
_VARIABLE = re.compile(r"\[(VIZD_\w+)\](?: \[default: (.+)\])?$")
_THRESHOLD = re.compile(r"^\| `([\w-]+)` \| `(\w+)` \| (\d+) \|", re.MULTILINE)
_SCALARS = {
    number: name.removeprefix("TYPE_").lower()
    for name, number in vars(FieldDescriptor).items()
    if name.startswith("TYPE_")
}
"""The types of protobuf fields by their numbers."""


def public_names() -> Names:
    """Return the names of the installed version."""
    subjects: dict[str, Callable[[], Named]] = {
        "daemon": _daemon_options,
        "thresholds": lambda: (
            (f"{rule}.{name}", default) for rule, name, default in _THRESHOLD.findall(markdown("thresholds"))
        ),
        "vizctl": lambda: _command("vizctl", vizctl),
        "http": lambda: _http(openapi()),
        "websocket": lambda: _websocket(asyncapi()),
        "metrics": _metrics,
        "client": _client,
        "protobuf": _protobuf,
    }
    return {subject: dict(sorted(names())) for subject, names in subjects.items()}


def _daemon_options() -> Named:
    for name, _, _, text in Options.optParameters:
        found = _VARIABLE.search(text)
        assert found is not None, f"--{name}: its help text does not end with its variable"
        yield f"--{name}", f"value, default {found[2]}" if found[2] else "value"
        yield found[1], f"--{name}"
    for name, *_ in Options.optFlags:
        yield f"--{name}", "flag"


def _command(path: str, command: click.Command) -> Named:
    yield path, "command"
    if path == "vizctl simulate":
        yield from ((f"{path} {name}", "scenario") for name in (*SCENARIOS, *REAL_NODE_SCENARIOS))
    for each in command.params:
        if isinstance(each, click.Option):
            has_default = isinstance(each.default, str | int | float)
            detail = "flag" if each.is_flag else f"value, default {each.default}" if has_default else "value"
            yield from ((f"{path} {name}", detail) for name in each.opts)
            if isinstance(each.envvar, str):
                yield each.envvar, each.opts[0]
        else:
            yield f"{path} {each.human_readable_name}", "argument"
    for name, each_command in getattr(command, "commands", {}).items():
        yield from _command(f"{path} {name}", each_command)


# HTTP and WebSocket.


def _http(document: Any) -> Named:
    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            name = f"{method.upper()} {path}"
            yield name, "route"
            for each in operation["parameters"]:
                is_required = each["in"] != "path" and each.get("required", False)
                yield from _parameter(f"{name}?{each['name']}", each["schema"], is_required)
            for status, response in operation["responses"].items():
                for media, content in response.get("content", {}).items():
                    yield from _schema(f"{name} {status} {media}", content.get("schema") or content["x-item-schema"])
    for name, schema in document["components"]["schemas"].items():
        yield from _schema(name, schema)


def _websocket(document: Any) -> Named:
    """Yield the names of the WebSocket, without the schemas that it shares with HTTP."""
    for channel in document["channels"].values():
        yield channel["address"], "route"
        query = channel["bindings"]["ws"]["query"]
        for name, schema in query["properties"].items():
            is_required = name in query.get("required", ())
            yield from _parameter(f"{channel['address']}?{name}", schema, is_required)
    schemas = document["components"]["schemas"]
    for name, message in document["components"]["messages"].items():
        yield from _schema(name, schemas[message["payload"]["$ref"].rpartition("/")[2]])


def _parameter(name: str, schema: Any, is_required: bool) -> Named:
    names = dict(_schema(name, schema))
    if is_required:
        names[name] += REQUIRED
    yield from names.items()


def _schema(name: str, schema: Any) -> Named:
    """Yield ``name`` with its type, then its properties and the values that it can have."""
    yield name, _type(schema)
    for value in schema.get("enum", ()):
        yield f"{name}={value}", "value"
    for key, each in schema.get("properties", {}).items():
        is_required = key in schema.get("required", ())
        for inner, detail in _schema(f"{name}.{key}", each):
            yield inner, f"{detail}, optional" if inner == f"{name}.{key}" and not is_required else detail
    if "items" in schema:
        yield from _schema(f"{name}[]", schema["items"])
    for each in (*schema.get("oneOf", ()), *schema.get("anyOf", ())):
        kind = each.get("properties", {}).get("kind", {}).get("const")
        if kind or "properties" in each or "items" in each:
            yield from _schema(f"{name}({kind})" if kind else f"{name}()", each)


def _type(schema: Any) -> str:
    if "$ref" in schema:
        return str(schema["$ref"].rpartition("/")[2])
    if "const" in schema:
        return repr(schema["const"])
    for word in ("oneOf", "anyOf"):
        if word in schema:
            return " or ".join(dict.fromkeys(map(_type, schema[word])))
    return str(schema.get("type", "any"))


def _metrics() -> Named:
    for each in METRICS:
        yield each.name, str(each.kind)
        yield from ((f"{each.name}{{{label}}}", "label") for label in each.labels)


# The client library.


def documented(client: dict[str, str]) -> dict[str, str]:
    """Return the names of ``vizd.client`` that its pages mention, with the parameters of these callables."""
    page = "".join(each.read_text(encoding="utf-8") for each in CLIENT_PAGES)
    code = " ".join(re.findall(r"(?s)```.*?```|`[^`]+`|\n### \w+", page))
    words, modules = set(re.findall(r"\w+", code)), set(re.findall(r"vizd\.client[\w.]*\w", code))

    def is_documented(name: str) -> bool:
        module = name = name.partition("(")[0]
        while client.get(module) != "module":
            module = module.rpartition(".")[0]
        return module in modules and words.issuperset(name.removeprefix(module).split(".")[1:])

    return {name: detail for name, detail in client.items() if is_documented(name)}


def _client() -> Named:
    for info in pkgutil.walk_packages(vizd.client.__path__, "vizd.client."):
        module = importlib.import_module(info.name)
        yield info.name, "module"
        for name in getattr(module, "__all__", ()):
            yield from _python(f"{info.name}.{name}", getattr(module, name))


def _python(name: str, value: Any) -> Named:
    if inspect.isclass(value):
        yield from _callable(name, value, "class")
        for attribute in _attributes(value):
            found = inspect.getattr_static(value, attribute, None)
            if isinstance(found, staticmethod | classmethod) or inspect.isfunction(found):
                yield from _callable(f"{name}.{attribute}", getattr(value, attribute), "method")
            else:
                yield f"{name}.{attribute}", "attribute"
    elif inspect.isfunction(value):
        yield from _callable(name, value, "function")
    else:
        yield name, "value"


def _attributes(of: type) -> set[str]:
    """Return the public attributes of a class, including those that its methods assign."""
    found: set[str] = set()
    for each in of.__mro__:
        if each.__module__.startswith("vizd."):
            found |= {*vars(each), *getattr(each, "__annotations__", ())}
            tree = ast.parse(textwrap.dedent(inspect.getsource(each)))
            found |= {
                node.attr
                for node in ast.walk(tree)
                if isinstance(node, ast.Attribute)
                and isinstance(node.ctx, ast.Store)
                and isinstance(node.value, ast.Name)
                and node.value.id == "self"
            }
    return {name for name in found if not name.startswith("_")}


def _callable(name: str, value: Any, kind: str) -> Named:
    """Yield a callable with the parameters that a call needs, then each parameter with the way to pass it."""
    try:
        signature = inspect.signature(value).parameters.values()
    except ValueError:  # An exception without a constructor of its own has no signature.
        signature = ()
    parameters = [
        each for each in signature if each.name != "self" and each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD)
    ]
    needed = [
        f"{each.name}=" if each.kind == each.KEYWORD_ONLY else each.name
        for each in parameters
        if each.default is each.empty
    ]
    yield name, f"{kind}({', '.join(needed)})"
    for index, each in enumerate(parameters, 1):
        yield f"{name}({each.name})", "keyword" if each.kind == each.KEYWORD_ONLY else f"parameter {index}"


# Protobuf.


def _protobuf() -> Named:
    package = DESCRIPTOR.package
    for service in DESCRIPTOR.services_by_name.values():
        for method in service.methods:
            asked, answered = (
                f"{'stream ' if is_stream else ''}{message.name}"
                for is_stream, message in (
                    (method.client_streaming, method.input_type),
                    (method.server_streaming, method.output_type),
                )
            )
            yield f"{package}.{service.name}/{method.name}", f"{asked} -> {answered}"
    for enum in DESCRIPTOR.enum_types_by_name.values():
        yield from ((f"{enum.full_name}.{each.name}", str(each.number)) for each in enum.values)
    for message in DESCRIPTOR.message_types_by_name.values():
        yield from _message(message)


def _message(message: Any) -> Named:
    yield message.full_name, "message"
    for field in message.fields:
        inner = field.message_type or field.enum_type
        type_name = inner.full_name if inner else _SCALARS[field.type]
        yield (
            f"{message.full_name}.{field.name}",
            f"{field.number}: {'repeated ' if field.is_repeated else ''}{type_name}",
        )
    for each in message.nested_types:
        yield from _message(each)
