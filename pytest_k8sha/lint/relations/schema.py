"""Reads the ``relations.yaml`` of Kubernetes and of the systems."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.registry import System, systems
from pytest_k8sha.lint.engine.finding import Severity  # noqa: TC001

FILE_NAME = "relations.yaml"
KUBERNETES = Path(__file__).with_name("kubernetes.yaml")

Kind = tuple[str, str]
"""An API group and a kind."""


@dataclass(kw_only=True, eq=False)
class Relation:
    """One entry of a ``relations.yaml``.

    ``at`` is the path of the field, and ``effect`` says what a mistake leads to. ``rule`` and ``code`` replace the
    general ones with a rule of the same system and its cause code, in which ``{name}`` stands for a target's name.
    """

    at: str
    effect: str
    severity: Severity = "warning"
    rule: str = ""
    code: str = ""
    remedy: str = ""


@dataclass(kw_only=True, eq=False)
class Reference(Relation):
    """The field names an object. The fields ``kind``, ``namespace``, ``key`` and ``optional`` beside it are read."""

    to: str
    """The possible kinds, the default first; ``*`` for any kind that the reference names with its API group."""
    confused_with: str = ""
    """Other kinds, whose names people write here by mistake."""
    form: str = r"(?:(?P<namespace>[a-z0-9-]+)/)?(?P<name>[\w.:-]+)"
    """A regular expression. A value of another form is not checked."""
    any_namespace: bool = False
    """Whether the target's namespace does not matter. That is the default for ``ClusterX`` and ``XClass``."""
    together: bool = False
    """Whether manifests that have one object of the target's kind in a namespace usually have them all."""
    built_in: Sequence[str] = ()
    """Patterns for the names of objects that exist without a manifest."""
    alias: str = ""
    """The path of a field of the target that replaces its name."""
    admitted_by: str = ""
    """The path of the patterns for the other namespaces from which the target may be used."""
    requires: str = ""
    """The path of a field that the target must have. Such a declaration does not report a missing target."""
    member: str = ""
    """The path, beside the field or in its object, of names that must be among the values at ``requires``, if any."""
    excludes: str = ""
    """Like ``requires``, for a field that the target must not have."""


@dataclass(kw_only=True, eq=False)
class Claim(Relation):
    """No two objects may have the same value in the field, unless they differ in a path of ``within``."""

    resource: str
    within: Mapping[str, str] = field(default_factory=lambda: {"metadata.namespace": ""})
    """Paths with their defaults."""
    certain: bool = False
    """Whether one of the objects cannot work. A warning then counts as broken, if they are applied together."""


@dataclass(kw_only=True, eq=False)
class Limit(Relation):
    """In each mapping ``at``, ``less`` times ``factor`` must be below ``than``. Each is the path of a number, a
    duration or a schedule, or a constant. ``defaults`` has their two defaults. A ``than`` of 0 means no limit, unless
    0 is its default or ``zero_is_limit`` is set."""

    less: str
    than: str
    or_equal: bool = False
    factor: float = 1
    defaults: Sequence[str | int | None] = (None, None)
    zero_is_limit: bool = False
    certain: bool = False
    """Whether the object cannot work. A warning then counts as broken."""


@dataclass(kw_only=True, eq=False)
class Quorum(Relation):
    """The field is the number of voting members, or lists them. Objects of a namespace that have the same value at
    the path ``shared_by`` form one quorum. ``runs`` limits it to workloads with a container that matches this regular
    expression: its image, command and arguments, each followed by a space."""

    shared_by: str = ""
    runs: str = ""


@dataclass(kw_only=True, eq=False)
class Schedule(Relation):
    """The field is a cron expression with five ``fields``, or with six, of which the first is the second."""

    fields: int = 5
    descriptors: bool = True
    """Whether the controller also accepts schedules such as ``@daily``."""


_SECTIONS = {
    "references": Reference,
    "claims": Claim,
    "limits": Limit,
    "quorums": Quorum,
    "schedules": Schedule,
}

Declared = tuple[tuple[Kind, ...], list[Relation]]


@cache
def kinds_in(text: str) -> tuple[Kind, ...]:
    """Parses a text such as ``Service Deployment.apps``."""
    return tuple(
        (group, kind) for kind, _, group in (token.partition(".") for token in text.split())
    )


@cache
def read(file: Path) -> list[Declared]:
    """Reads a ``relations.yaml``. Raises `EnvironmentFailure` if the file has an unknown or a missing key."""
    declared: list[Declared] = []
    try:
        for names, sections in yaml_io.load(file.read_text(), scalars="k8sha").items():
            kinds = kinds_in(names)
            relations = []
            for section, entries in sections.items():
                relations += [_SECTIONS[section](**entry) for entry in entries]
            declared.append((kinds, relations))
    except (AttributeError, KeyError, TypeError) as error:
        remedy = "correct the file, or upgrade or uninstall the package that provides it"
        raise EnvironmentFailure(
            f"invalid relations: {error}", value=str(file), remedy=remedy
        ) from error
    return declared


@cache
def _text_of(system: System) -> tuple[Path, str]:
    """Returns the system's file and its text, which is empty if there is no such file."""
    file = system.fixtures.with_name(FILE_NAME)
    return file, file.read_text() if file.is_file() else ""


def declared_for(groups: Collection[str]) -> list[Declared]:
    """Returns the relations of Kubernetes, and those of each system whose file mentions one of the custom groups."""
    declared = list(read(KUBERNETES))
    if not groups:
        return declared

    texts = dict(_text_of(system) for system in systems())
    for file, text in texts.items():
        if any(f".{group}" in text for group in groups):
            declared += read(file)
    return declared
