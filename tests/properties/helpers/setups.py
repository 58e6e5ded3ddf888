"""The good set-ups, each with its mutants. A system with a ``good.yaml`` is found by itself."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.catalogue.check_index import bundled_checks
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.registry import systems
from pytest_k8sha.core.settings import bundled

FIXTURES = bundled("fixtures")
READ_ONLY = {
    check: spec for check, spec in bundled_checks().items() if spec.impact is Impact.OBSERVE
}
MUTANTS = mutants.read_only(mutants.built_in(), bundled_checks())


@dataclass(eq=False)
class Setup:
    name: str
    mutants: list[Mutant]
    files: list[Path] = field(default_factory=list)
    """The manifests that the mutants change."""
    support: list[dict] = field(default_factory=list)
    """Further objects that the checks need, such as CRDs."""
    fixtures: dict[str, Callable] = field(default_factory=dict)
    """Replace the fixtures of these names. They can request others, ``case`` and ``lab``."""
    checks: list[str] = field(default_factory=list)
    """Checks for the good set-up, besides those that its mutants name."""
    pods_keep_running: bool = False
    """Whether a mutant is applied after the pods of the good set-up have started."""
    environment: Callable | None = None
    """Starts what the checks need besides objects. It gets the lab and an ExitStack, and returns an object whose
    ``load(case)`` prepares each case. Fixtures find that as ``lab.environment``."""
    shares_fixtures: bool = False
    """Whether the checks of a case run together, as in a real run. For fixtures that are expensive."""
    starts_copies: bool = False
    reads_every_kind: bool = False
    """Whether the checks list all kinds. Only those of which the case has objects are then withheld."""


@dataclass(eq=False)
class Case:
    """A good set-up, or one of its mutants."""

    setup: Setup
    mutant: Mutant | None = None

    def __str__(self):
        return f"{self.setup.name}/{self.mutant.name if self.mutant else 'good'}"

    @property
    def checks(self):
        if self.mutant:
            named = set(self.mutant.checks)
        else:
            named = {check for mutant in self.setup.mutants for check in mutant.checks}
            named.update(self.setup.checks)
        return sorted(named & READ_ONLY.keys())

    def objects(self, values):
        """Returns the manifests, with ``values`` for their placeholders."""
        # A mutant names objects as the files do, so placeholders are replaced after its changes.
        unchanged = {name: f"${{{name}}}" for name in values}
        objects = manifests.load(self.setup.files, unchanged)
        if self.mutant:
            objects = self.mutant.changed(objects)

        return manifests.fill([*self.setup.support, *objects], values)


def mutants_of(suite, base="good"):
    """Returns the mutants of a folder that a shared cluster can have."""
    selected = [m for m in MUTANTS.values() if (m.suite, m.base) == (suite, base)]
    return list(filter(_changes_only_objects, selected))


def combined(name, parts):
    """Returns one mutant with the changes and the checks of several."""
    return Mutant(
        name=name,
        title="; ".join(part.title for part in parts),
        checks=[check for part in parts for check in part.checks],
        patch=[change for part in parts for change in part.patch],
        overlay=[obj for part in parts for obj in part.overlay],
    )


def named_mutants(suite, *names):
    return [MUTANTS[f"{suite}/{name}"] for name in names]


def _changes_only_objects(mutant):
    # These options only keep a mutant away from others that are applied at the same time.
    has_own_cluster = mutant.cluster not in ({}, {"members": 1}, {"nodes": 1, "zones": 1})
    return not (has_own_cluster or mutant.faults or mutant.contexts or mutant.plan or mutant.spoil)


def _crds_of(system):
    """Returns the CRDs of a system, and those of other systems in the same API groups."""
    groups = {crd["spec"]["group"] for crd in _own_crds(system)}
    by_name = {crd["metadata"]["name"]: crd for other in systems() for crd in _own_crds(other)}
    return [crd for crd in by_name.values() if crd["spec"]["group"] in groups]


@cache
def _own_crds(system):
    return manifests.load(system.fixtures.glob("crd.yaml"))


def of_systems():
    """Yields the set-up of each system that has a ``good.yaml`` and read-only checks."""
    for system in systems():
        good = system.fixtures / "good.yaml"
        if not (system.built_in and good.exists()):
            continue

        own = mutants.read_only(mutants.of_system(system), bundled_checks()).values()
        usable = [m for m in own if m.base == "good" and _changes_only_objects(m)]
        if usable:
            crds = _crds_of(system)
            yield Setup(system.package.rpartition(".")[2], usable, [good], crds)
