"""The catalogue of checks. A check id never changes."""

from __future__ import annotations

import importlib.util
import re
import sys
from collections.abc import Callable, Iterable, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from functools import update_wrapper
from pathlib import Path
from types import FunctionType
from typing import TYPE_CHECKING, Any, Literal, cast, get_args

from pytest_k8sha.core.catalogue.tags import FaultTrial, Tag
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Impact, Severity
from pytest_k8sha.core.runtime.signatures import signature_of
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.upgrade import node_ids

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding

ATTRIBUTE = "__k8sha_check__"

ID_PATTERN = re.compile(r"[A-Z]{3}-[A-Z]{3}-\d{3}")
"""``SUITE-TOPIC-NUMBER``, such as TEN-ACC-004."""

# Matches "pods", "deployments.apps" and "*.apps".
_RESOURCE = re.compile(r"(?:\*|[a-z0-9]+)(?:\.[a-z0-9-]+)*")

SUITES = {"TEN": "tenancy", "AVL": "availability", "FLT": "failover", "RST": "restore"}


OnCopy = Literal[
    "", "configuration", "authorization", "admission", "pod-security", "acceptance", "rehearsal"
]
"""What decides a check, if its result on a copy of a cluster is also true of the cluster:

- ``configuration``: the objects that it reads.
- ``authorization``: RBAC must deny a request, whatever a webhook would do.
- ``admission``, or ``pod-security`` for that plugin: the check fails if a request is admitted.
- ``acceptance``: the check passes if a request is admitted.
- ``rehearsal``: the check creates a copy of its own.
"""


@dataclass(frozen=True)
class Cause:
    """Why a check fails. Reports combine the findings of one object and one cause into a problem::

        Cause("no-disruption-budget", "maintenance", "{object} {has|have} no budget", code="missing-budget")

    ``name`` is part of the id of each problem, and never changes. ``consequence`` is ``broken``, ``exposed``,
    ``maintenance``, ``loss`` or ``hygiene``. With only a name, it refers to a cause that is declared elsewhere.
    """

    name: str
    consequence: str = ""
    title: str = ""
    _: KW_ONLY
    code: str = ""
    """The cause code of the findings, up to any colon. Empty for all codes that no other cause of the check has."""
    object: str = ""
    """What a problem is about: the finding's object by default, or its ``namespace``, ``binding`` or ``cluster``."""
    remedy: str = ""
    """Replaces the check's remedy where the findings have different remedies."""
    cluster_wide: bool = False
    """Whether one object affects the whole cluster."""
    absorbs: list[str] | tuple[str, ...] = field(default=(), hash=False)
    """The causes that are symptoms of this one on the same object. Their findings join its problem."""

    def as_dict(self) -> dict[str, Any]:
        return {key: value for key, value in vars(self).items() if value}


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
    causes: tuple[Cause, ...] = ()
    reads: tuple[str, ...] = ()
    on_copy: OnCopy = ""
    on_manifests: Callable[[Any], Iterable[Finding]] | None = field(default=None, compare=False)
    needs_cluster: str = ""
    tags: tuple[Tag, ...] = ()
    trial: FaultTrial | None = None
    fixtures: tuple[str, ...] = ()
    """The parameters of its function."""

    @property
    def suite(self) -> str:
        """The name of the suite; for a custom prefix, that prefix in lower case."""
        prefix = self.id[:3]
        return SUITES.get(prefix, prefix.lower())

    def as_dict(self) -> dict[str, Any]:
        """Returns the description as JSON data, as records and ``k8sha catalog`` have it."""
        fields: dict[str, Any] = {"id": self.id, "title": self.title, "suite": self.suite}
        for key, value in vars(self).items():
            fields[key] = list(value) if isinstance(value, tuple) else value

        del fields["fixtures"], fields["tags"], fields["trial"]
        fields["severity"] = str(self.severity)
        fields["impact"] = str(self.impact)
        fields["on_manifests"] = bool(self.on_manifests)
        fields["causes"] = [cause.as_dict() for cause in self.causes]
        return fields


def check[F: Callable[..., Any]](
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
    causes: Sequence[Cause] = (),
    reads: Sequence[str] = (),
    on_copy: OnCopy = "",
    on_manifests: Callable[[Any], Iterable[Finding]] | None = None,
    needs_cluster: str = "",
    tags: Sequence[str] = (),
    trial: FaultTrial | None = None,
) -> Callable[[F], F]:
    """Declares a test function as a check, which gets a verdict and a place in the report::

        @check("APP-WEB-001", "Every workload has two replicas", severity="high", impact="observe")
        def test_replicas(cluster, judge):
            for deployment in cluster.resource("apps/v1", "Deployment").list("shop"):
                replicas = deployment["spec"]["replicas"]
                judge.that(replicas >= 2, deployment, f"it has {replicas}", code="single-replica")

    ``id`` is SUITE-TOPIC-NUMBER and never changes; ``title`` is the promise, as a sentence that is true when the check
    passes; ``why`` is the consequence of a failure, ``remedy`` how to fix it. ``requires`` names capabilities (see
    `pytest_k8sha.clusters.capabilities`), ``promises`` the kinds of isolation that the tenancy model must promise for
    the check to apply (see `pytest_k8sha.models.tenants.promises`).

    ``causes`` give its failures a title and a place in the to-do list. ``reads`` lists the resources that a read-only
    check needs in the role of ``k8sha rbac``, as ``ingresses.networking.k8s.io``; those of its fixtures and of
    ``requires`` are added. ``on_copy`` lets it run on a copy. ``on_manifests`` lets ``k8sha lint`` run it: the function
    gets the manifests and yields findings. For a check of workloads that cannot run there, ``needs_cluster`` says what
    manifests lack, and the linter lists it as not checked. ``tags`` and ``trial`` count only for bundled checks.

    Raises `UsageError` for invalid values.
    """
    if not ID_PATTERN.fullmatch(id):
        raise UsageError("a check id has the form ABC-DEF-123", value=id)
    if on_copy not in get_args(OnCopy):
        raise UsageError(
            f"on_copy of {id} is not valid", value=on_copy, allowed=get_args(OnCopy)[1:]
        )

    if not set(tags) <= set(Tag):
        raise UsageError(f"tags of {id} are not valid", value=repr(tags), allowed=tuple(Tag))

    if isinstance(reads, str) or not all(map(_RESOURCE.fullmatch, reads)):
        raise UsageError(
            f"reads of {id} must be a list of names such as deployments.apps", value=repr(reads)
        )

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
        causes=tuple(causes),
        reads=tuple(reads),
        on_copy=on_copy,
        on_manifests=on_manifests,
        needs_cluster=needs_cluster,
        tags=tuple(map(Tag, tags)),
        trial=trial,
    )

    def mark(function: F) -> F:
        fixtures = tuple(signature_of(function).parameters)
        setattr(function, ATTRIBUTE, replace(spec, fixtures=fixtures))
        return function

    return mark


def include[F: Callable[..., Any]](function: F) -> F:
    """Adds a check that is implemented elsewhere to the calling test file: ``test_name = include(module.function)``.

    Returns a copy that belongs to that file, so pytest also collects it with ``collect_imported_tests = false``.
    """
    copy = FunctionType(
        function.__code__, function.__globals__, None, function.__defaults__, function.__closure__
    )
    update_wrapper(copy, function)
    copy.__kwdefaults__ = function.__kwdefaults__
    copy.__module__ = sys._getframe(1).f_globals["__name__"]  # noqa: SLF001 - documented, despite its name
    return cast("F", copy)


def spec_of(function: Any) -> CheckSpec | None:
    """Returns the `CheckSpec` that `check` attached to a function; None for an ordinary test."""
    spec = getattr(function, ATTRIBUTE, None)
    return spec if isinstance(spec, CheckSpec) else None


def run_order(file: Path) -> Path:
    """Returns the key by which the test files of a suite are sorted.

    A check sees what the faults before it have changed, so a file that is moved or renamed keeps its position.
    """
    return node_ids.earlier_path(file)


def _place(file: Path) -> str:
    """Returns ``folder/file.py``, or the path below ``suites/`` for a bundled file."""
    suites = bundled("suites")
    if file.resolve().is_relative_to(suites):
        return file.resolve().relative_to(suites).as_posix()
    return f"{file.parent.name}/{file.name}"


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
    functions: dict[str, Callable[..., Any]] = field(default_factory=dict)

    @classmethod
    def of(cls, folders: Iterable[Path]) -> Catalogue:
        """Reads every ``test_*.py`` under the given folders, and the given files.

        Raises `UsageError` when two checks share an id.
        """
        catalogue = cls()
        for folder in folders:
            if folder.is_dir():
                paths = sorted(folder.rglob("test_*.py"), key=run_order)
            else:
                paths = [folder]

            for path in paths:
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
            # A check that the file only imports belongs to another file, unless `include` has copied it.
            if spec is None or getattr(item, "__module__", name) != name:
                continue
            if spec.id in self.checks:
                raise UsageError(
                    f"two checks share an id: {self.places[spec.id]} and {path}", value=spec.id
                )

            self.checks[spec.id] = spec
            self.functions[spec.id] = item
            self.places[spec.id] = _place(path)
            self.nodes[spec.id] = f"{path}::{attribute}"
