"""Reads what users' programs can name of this package: parameters, options, commands, fields of files.

`record.py` stores the same for each release, and runs this module with that release's code.
"""

from __future__ import annotations

import ast
import inspect
import re
from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    import click

LIMITS = ("minimum", "exclusiveMinimum", "minItems", "minProperties", "minLength")
TOPS = ("maximum", "exclusiveMaximum", "maxItems", "maxLength")
WORDS = ("type", "enum", "const", "pattern", "format", *LIMITS, *TOPS)
"""Keywords of JSON Schema that say which values are valid."""


def resolve(path: str) -> Any:
    """What ``from MODULE import NAME`` gives for ``MODULE:NAME``, or the module for ``MODULE``."""
    module, _, name = path.partition(":")
    if not name:
        return import_module(module)
    scope: dict[str, Any] = {}
    exec(f"from {module} import {name} as value", scope)  # noqa: S102 - a submodule is a name of its package as well
    return scope["value"]


def parameters(function: Callable[..., Any]) -> list[str]:
    """As they stand in a ``def``: ``["url", "*", "rate=20.0"]``."""
    listed, named = [], False
    for parameter in inspect.signature(function).parameters.values():
        # A private field.
        if parameter.name.startswith("_") and parameter.default is not parameter.empty:
            continue
        if parameter.kind is parameter.KEYWORD_ONLY and not named:
            listed.append("*")
        named = named or parameter.kind in {parameter.KEYWORD_ONLY, parameter.VAR_POSITIONAL}
        star = {parameter.VAR_POSITIONAL: "*", parameter.VAR_KEYWORD: "**"}.get(parameter.kind, "")
        default = "" if parameter.default is parameter.empty else f"={_literal(parameter.default)}"
        listed.append(f"{star}{parameter.name}{default}")
    return listed


def _literal(default: object) -> str:
    """As it would be written; ``...`` for an object, whose text says where it is defined."""
    try:
        ast.literal_eval(repr(default))
    except SyntaxError, ValueError:
        return "..."
    return repr(default)


def fixtures(listed: str) -> dict[str, str]:
    """The scope of each fixture of the plugin in the output of ``pytest --fixtures``."""
    rows = re.findall(r"^(\w+)(?: \[(\w+) scope\])? -- .*pytest_k8sha/", listed, re.MULTILINE)
    return {name: scope or "function" for name, scope in rows}


def markers(listed: str) -> dict[str, list[str]]:
    """The parameters of each marker of the plugin in the output of ``pytest --markers``."""
    return dict(
        map(marker, re.findall(r"^@pytest\.mark\.((?:k8sha_\w+|chaos)\(.*)", listed, re.MULTILINE))
    )


def marker(text: str) -> tuple[str, list[str]]:
    """Name and parameters of a marker, from the line that registers it."""
    name, _, rest = text.partition("(")
    return name, parameters(eval(f"lambda {rest.partition('):')[0]}: None"))  # noqa: S307 - a line of the plugin


class Options:
    """Stands in for pytest's parser: keeps what the plugin declares."""

    def __init__(self) -> None:
        from pytest_k8sha.plugin.options import add_options
        from pytest_k8sha.whatif.plugin import hooks as whatif

        self.flags: dict[str, dict[str, Any]] = {}
        self.settings: dict[str, dict[str, Any]] = {}
        add_options(self)  # type: ignore[arg-type]
        whatif.pytest_addoption(self)  # type: ignore[arg-type]

    def getgroup(self, *_: str, **__: str) -> Options:
        return self

    def addoption(self, *names: str, **given: Any) -> None:
        words = {
            word: given[word]
            for word in ("action", "choices", "default", "dest", "nargs")
            if word in given
        }
        self.flags |= {name: {**words, "choices": list(words.get("choices", ()))} for name in names}

    def addini(
        self,
        name: str,
        help: str,  # noqa: A002, ARG002
        type: str = "string",  # noqa: A002
        default: Any = None,
        **_: Any,
    ) -> None:
        self.settings[name] = {"type": type, "default": default}


def commands() -> dict[str, dict[str, Any]]:
    """Each command of ``k8sha`` with its options by their flags and its arguments in order."""
    import click

    from pytest_k8sha.cli.app import app

    def walk(
        command: click.Command, path: str, context: click.Context
    ) -> Iterator[tuple[str, dict[str, Any]]]:
        if isinstance(command, click.Group):
            for name in command.list_commands(context):
                further = command.get_command(context, name)
                assert further
                yield from walk(further, f"{path} {name}", context)
            return
        options = [p for p in command.params if isinstance(p, click.Option)]
        arguments = [p for p in command.params if isinstance(p, click.Argument)]
        yield (
            path,
            {
                "options": {
                    flag: _taken(o) for o in options for flag in (*o.opts, *o.secondary_opts)
                },
                "arguments": [_taken(argument) for argument in arguments],
            },
        )

    return dict(walk(app, "k8sha", click.Context(app)))


def _taken(parameter: click.Parameter) -> dict[str, Any]:
    """What a user gives for an option or an argument, and what counts without it."""
    words = {
        "type": parameter.type.name,
        "choices": list(getattr(parameter.type, "choices", ())),
        "values": 0 if getattr(parameter, "is_flag", False) else parameter.nargs,
        "repeatable": getattr(parameter, "multiple", False),
        "required": parameter.required,
        "default": _plain(parameter),
    }
    return {word: value for word, value in words.items() if value or word == "values"}


def _plain(parameter: click.Parameter) -> str | None:
    """The default, however this release of click spells that there is none."""
    value = parameter.default
    nothing = value is None or value is False or value == () or "UNSET" in repr(value).upper()
    return None if nothing or callable(value) else str(value)


def fields(schema: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """The fields of a kind of file by their path, such as ``clusters.*.members``: the ``values`` that each takes, as
    alternatives, whether it is ``required``, and its ``default``."""
    table: dict[str, dict[str, Any]] = {}

    def alternatives(node: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
        if "$ref" in node:
            yield from alternatives(schema["$defs"][node["$ref"].rpartition("/")[2]])
        elif ("anyOf" in node or "oneOf" in node) and "properties" not in node:
            # else they only combine its keys.
            for one in node.get("anyOf") or node["oneOf"]:
                yield from alternatives(one)
        else:
            yield node

    def walk(node: Mapping[str, Any], path: str, *, required: bool, above: tuple[int, ...]) -> None:
        row = table.setdefault(path, {"values": []})
        if required:
            row["required"] = True
        if "default" in node:
            row["default"] = node["default"]
        for one in alternatives(node):
            value = {word: one[word] for word in WORDS if word in one}
            if value not in row["values"]:
                row["values"].append(value)
            if id(one) in above:  # a type that holds itself
                continue
            parts = [one, *(part["then"] for part in one.get("allOf", ()) if "then" in part)]
            for part in parts:
                for name, child in part.get("properties", {}).items():
                    needed = name in part.get("required", ())
                    walk(
                        child,
                        f"{path}.{name}".lstrip("."),
                        required=needed,
                        above=(*above, id(one)),
                    )
            for word, step in (("items", "[]"), ("additionalProperties", ".*")):
                if isinstance(one.get(word), dict):
                    walk(
                        one[word],
                        f"{path}{step}".lstrip("."),
                        required=False,
                        above=(*above, id(one)),
                    )

    walk(schema, "", required=True, above=())
    return table
