"""Declares a function as a rule of ``k8sha lint``. The linter's tables and the rule reference derive from that."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from types import FunctionType, ModuleType
from typing import TYPE_CHECKING, Any, cast

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.containers.pods import Scope
    from pytest_k8sha.lint.engine.finding import Rule
    from pytest_k8sha.lint.for_systems.config_files import ConfigFormat
    from pytest_k8sha.lint.for_systems.text_files import TextFormat

    ObjectRule = Callable[[Object, Scope], Iterable[Finding]]
    ObjectRules = Mapping[tuple[str, str], Sequence[ObjectRule]]
    """Functions by the API group and kind of their objects."""

    Source = ModuleType | str | Callable[..., Any]
    """A module, the name of a module, or a function."""


ALL_IMAGES = ("*",)


@dataclass(frozen=True)
class Declaration:
    """A function with the arguments of its `lint_rule`."""

    function: Callable[..., Any]
    rules: tuple[Rule, ...]
    kinds: tuple[tuple[str, str], ...]
    images: tuple[str, ...]
    files: ConfigFormat | TextFormat | str
    manifests: str


def lint_rule[F: Callable[..., Any]](
    *rules: Rule,
    kinds: Iterable[tuple[str, str]] = (),
    images: Iterable[str] = (),
    files: ConfigFormat | TextFormat | str = "",
    manifests: str = "",
) -> Callable[[F], F]:
    """Declares a function that yields the findings of ``rules``::

        @lint_rule(NO_BACKUP, kinds=[("cache.example.com", "Cache")])
        def backup(cache, scope):
            if "backup" not in cache["spec"]:
                yield NO_BACKUP.failed("no-backup", FieldPath(cache, ("spec",)), "it has no backup")

    Give one of the other arguments, which determines what the function gets:

    - ``kinds``: each object with one of these API groups and kinds, and the `Scope`. The fields of a custom resource
      may have any type.
    - ``images``: each `Container` with an image from one of these repositories, or `ALL_IMAGES`.
    - ``files``: what the `ConfigFormat` or `TextFormat` describes. A text only describes the input of a function that
      the linter calls itself.
    - ``manifests``: once, all manifests that are deployed together. The text says what the function reads in them.
    """

    def decorate(function: F) -> F:
        declaration = Declaration(function, rules, tuple(kinds), tuple(images), files, manifests)
        inputs = (declaration.kinds, declaration.images, files, manifests)
        if not rules or sum(map(bool, inputs)) != 1:
            raise UsageError(
                "lint_rule needs a rule, and one of kinds, images, files and manifests",
                value=function.__name__,
            )

        vars(function)["lint_rule"] = declaration
        return function

    return decorate


def declared_in(*sources: Source) -> list[Declaration]:
    """Returns the declarations of functions, and of all functions that modules define, in that order."""
    declarations = []
    for source in sources:
        for function in _functions_of(source):
            declaration = getattr(function, "lint_rule", None)
            if declaration:
                declarations.append(declaration)
    return declarations


def _functions_of(source: Source) -> list[object]:
    """Returns the functions that a module defines, without those that it imports. A function stands for itself."""
    module = sys.modules[source] if isinstance(source, str) else source
    if not isinstance(module, ModuleType):
        return [source]

    functions = [value for value in vars(module).values() if isinstance(value, FunctionType)]
    return [function for function in functions if function.__module__ == module.__name__]


def formats_in(*sources: Source) -> list[Any]:
    """Returns the declared file formats, each with its function."""
    declared = [
        declaration
        for declaration in declared_in(*sources)
        if not isinstance(declaration.files, str)
    ]
    return [
        replace(cast("Any", declaration.files), mistakes=declaration.function)
        for declaration in declared
    ]


def by_kind(*sources: Source) -> ObjectRules:
    """Returns the functions that are declared for objects."""
    return grouped(
        (kind, declared.function) for declared in declared_in(*sources) for kind in declared.kinds
    )


def combined(*tables: ObjectRules) -> dict[tuple[str, str], ObjectRule]:
    """Returns one function for each kind, which calls all functions that the tables have for it."""
    functions: dict[tuple[str, str], list[ObjectRule]] = {}
    for table in tables:
        for kind, rules in table.items():
            functions.setdefault(kind, []).extend(rules)

    return {kind: partial(_call_all, rules) for kind, rules in functions.items()}


def _call_all(rules: Sequence[ObjectRule], obj: Object, scope: Scope) -> Iterator[Finding]:
    for rule in rules:
        yield from rule(obj, scope)
