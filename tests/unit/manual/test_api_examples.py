"""Each class of the API reference and each method of `Cluster` has an example, and every example fits the API."""

from __future__ import annotations

import ast
import inspect
import textwrap
from typing import Any

import pytest

from ci.generators import api
from pytest_k8sha import Cluster
from tests.unit.manual.test_python import bind

PUBLIC = {name: api._value(module, name) for module, name in api.offered()}
"""Examples use these names without importing them."""


def is_our_class(value: Any) -> bool:
    return inspect.isclass(value) and value.__module__.startswith("pytest_k8sha")


def definitions() -> dict[str, tuple[api.Definition, str]]:
    """The statement and the docstring of each public class and function, and of the members of the classes."""
    found = {}
    for name, value in PUBLIC.items():
        if is_our_class(value) or inspect.isfunction(value):
            found[name] = api._definition(name, value)
        for base in filter(is_our_class, reversed(getattr(value, "__mro__", ()))):
            statement, _ = api._definition(base.__name__, base)
            for member, definition in api._definitions(statement).items():
                found[f"{name}.{member}"] = definition
    return found


CALLBACKS = {"await_applied", "await_before_forward", "note_namespace", "note_forward"}
"""The verbs call these to inform the running test. A test does not."""


def needs_an_example(name: str, statement: api.Definition) -> bool:
    """Whether it is a public class, or a public method of `Cluster`. A property is not a method."""
    owner, _, member = name.partition(".")
    if not member:
        return isinstance(statement, ast.ClassDef)
    if owner != "Cluster" or member.startswith("_") or not isinstance(statement, ast.FunctionDef):
        return False
    return callable(getattr(Cluster, member)) and member not in CALLBACKS


DOCSTRINGS = {
    name: text
    for name, (statement, text) in definitions().items()
    if needs_an_example(name, statement) or api.EXAMPLE.search(text)
}


@pytest.mark.parametrize("name", DOCSTRINGS)
def test_the_docstring_has_an_example_that_fits_the_api(name: str) -> None:
    examples = api.EXAMPLE.findall(DOCSTRINGS[name])
    assert examples, "add an example: two colons, a blank line, and indented code"

    for example in examples:
        tree = ast.parse(textwrap.dedent(example))
        compile(tree, name, "exec")
        for node in ast.walk(tree):
            if isinstance(node, ast.Call):
                bind(node, PUBLIC)
