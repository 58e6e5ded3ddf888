"""The catalogue of checks. A check id never changes."""

from __future__ import annotations

import importlib.util
import re
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import update_wrapper
from types import FunctionType
from typing import TYPE_CHECKING, Any, TypeVar, cast

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Impact, Severity

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from pathlib import Path

ATTRIBUTE = "__k8sha_check__"

ID_PATTERN = re.compile(r"[A-Z]{3}-[A-Z]{3}-\d{3}")
"""``SUITE-TOPIC-NUMBER``, such as TEN-ACC-004."""

SUITES = {"TEN": "tenancy", "AVL": "availability", "FLT": "failover", "RST": "restore"}

F = TypeVar("F", bound=Callable[..., Any])


@dataclass(frozen=True)
class CheckSpec:
    """The description of a check. ``clusters`` is the number of clusters that it needs at once; with 1 it
    runs on each."""

    id: str
    title: str
    severity: Severity
    impact: Impact
    why: str
    remedy: str
    controls: tuple[str, ...] = ()
    requires: tuple[str, ...] = ()
    clusters: int = 1
    promises: tuple[str, ...] = ()

    @property
    def suite(self) -> str:
        """The name of the suite; for a custom prefix, that prefix in lower case."""
        prefix = self.id[:3]
        return SUITES.get(prefix, prefix.lower())

    def as_dict(self) -> dict[str, Any]:
        return {
            "id": self.id,
            "title": self.title,
            "suite": self.suite,
            "severity": str(self.severity),
            "impact": str(self.impact),
            "why": self.why,
            "remedy": self.remedy,
            "controls": list(self.controls),
            "requires": list(self.requires),
            "clusters": self.clusters,
            "promises": list(self.promises),
        }


def check(
    id: str,  # noqa: A002 - the usual name for it
    title: str,
    *,
    severity: str,
    impact: str,
    why: str = "",
    remedy: str = "",
    controls: Sequence[str] = (),
    requires: Sequence[str] = (),
    clusters: int = 1,
    promises: Sequence[str] = (),
) -> Callable[[F], F]:
    """Declares a test function as a check.

    ``id`` is SUITE-TOPIC-NUMBER and never changes; ``title`` is the promise, as a sentence that is true when the check
    passes; ``why`` is the consequence of a failure, ``remedy`` how to fix it. ``requires`` names capabilities (see
    `pytest_k8sha.clusters.capabilities`), ``promises`` the kinds of isolation that the tenancy model must promise for
    the check to apply (see `pytest_k8sha.rules.tenancy.promises`). Raises `UsageError` for invalid values.
    """
    if not ID_PATTERN.fullmatch(id):
        raise UsageError("a check id has the form ABC-DEF-123", value=id)
    spec = CheckSpec(
        id=id,
        title=title,
        severity=Severity.parse(severity),
        impact=Impact.parse(impact),
        why=why,
        remedy=remedy,
        controls=tuple(controls),
        requires=tuple(requires),
        clusters=clusters,
        promises=tuple(promises),
    )

    def mark(function: F) -> F:
        setattr(function, ATTRIBUTE, spec)
        return function

    return mark


def include(function: F) -> F:
    """Adds a check that is implemented elsewhere to the calling test file: ``test_name = include(module.function)``.

    Returns a copy that belongs to that file, so pytest also collects it with ``collect_imported_tests = false``.
    """
    copy = FunctionType(function.__code__, function.__globals__, None, function.__defaults__, function.__closure__)
    update_wrapper(copy, function)
    copy.__kwdefaults__ = function.__kwdefaults__
    copy.__module__ = sys._getframe(1).f_globals["__name__"]  # noqa: SLF001 - documented, despite its name
    return cast("F", copy)


def spec_of(function: Any) -> CheckSpec | None:
    """Returns the `CheckSpec` that `check` attached to a function; None for an ordinary test."""
    spec = getattr(function, ATTRIBUTE, None)
    return spec if isinstance(spec, CheckSpec) else None


@dataclass
class Catalogue:
    """The checks of some folders by id, with the mutants that prove each.

    ``places`` holds the file of each check as ``folder/file.py``, ``nodes`` the pytest node id that runs only this
    check.
    """

    checks: dict[str, CheckSpec] = field(default_factory=dict)
    places: dict[str, str] = field(default_factory=dict)
    nodes: dict[str, str] = field(default_factory=dict)
    mutants: dict[str, list[str]] = field(default_factory=dict)

    @classmethod
    def of(cls, folders: Iterable[Path]) -> Catalogue:
        """Reads every ``test_*.py`` under the given folders, and the given files.

        Raises `UsageError` when two checks share an id.
        """
        catalogue = cls()
        for folder in folders:
            for path in sorted(folder.rglob("test_*.py")) if folder.is_dir() else [folder]:
                catalogue._read(path)
        return catalogue

    def _read(self, path: Path) -> None:
        name = f"_k8sha_catalogue_{abs(hash(path))}"
        loader = importlib.util.spec_from_file_location(name, path)
        if loader is None or loader.loader is None:
            return
        module = importlib.util.module_from_spec(loader)
        sys.modules[name] = module  # dataclasses look their module up while it is being read
        try:
            loader.loader.exec_module(module)
        finally:
            del sys.modules[name]
        for attribute, item in vars(module).items():
            spec = spec_of(item)
            if spec is None or getattr(item, "__module__", name) != name:
                continue
            if spec.id in self.checks:
                raise UsageError(f"two checks share an id: {self.places[spec.id]} and {path}", value=spec.id)
            self.checks[spec.id] = spec
            self.places[spec.id] = f"{path.parent.name}/{path.name}"
            self.nodes[spec.id] = f"{path}::{attribute}"
