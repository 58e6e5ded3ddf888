"""Attributes findings and texts to the namespaces and teams of a cluster."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import text_subjects
from pytest_k8sha.core.model import PLATFORM, UNASSIGNED, ObjectRef, Verdict

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding


UNKNOWN = "unknown"
"""How output shows the empty team: the record does not say who owns the object."""

TEAMS_FACT = "teams"
"""The key of a cluster's line that maps each namespace to its team."""
PROBLEM_FACT = "teams_problem"
"""The key of a cluster's line that says why that map is incomplete."""
APPLIED_FACT = "applied_namespaces"
"""The key of a cluster's line that lists the namespaces in which a run applied the user's manifests."""

_MADE_BY_RUN = re.compile(r"[a-z0-9-]+-[0-9a-f]{10}(?:-[a-z0-9-]+)?")
"""A namespace whose name has the random suffix of a run, such as ``acme-3fa9c04b1e``."""


def namespace_of(finding: Finding) -> str:
    """Returns the namespace of a finding's object. Empty if it has none."""
    if finding.namespace:
        return finding.namespace
    if finding.object and (namespace := namespace_of_ref(finding.object)):
        return namespace
    return text_subjects.namespace_in(finding.name or finding.subject)


def namespace_of_ref(ref: ObjectRef) -> str:
    """Returns the namespace of an object, or the name of a Namespace."""
    return ref.name if ref.kind == "Namespace" else ref.namespace


@dataclass(frozen=True)
class Owners:
    """The team of each namespace of a cluster. ``complete`` means that all namespaces were listed."""

    teams: Mapping[str, str] = field(default_factory=dict)
    complete: bool = False

    @classmethod
    def of(cls, facts: Mapping[str, Any]) -> Owners:
        """Reads the facts of a cluster. There are no teams if the facts name none."""
        teams = facts.get(TEAMS_FACT)
        if not isinstance(teams, dict):
            return cls()
        return cls(
            {name: team for name, team in teams.items() if isinstance(team, str)},
            not facts.get(PROBLEM_FACT),
        )

    @classmethod
    def merged(cls, clusters: Iterable[Owners]) -> Owners:
        """Returns the owners for results that span clusters. A cluster that names a team takes precedence."""
        clusters = list(clusters)
        teams: dict[str, str] = {}
        for owners in clusters:
            teams |= {
                name: team
                for name, team in owners.teams.items()
                if teams.get(name, UNASSIGNED) == UNASSIGNED
            }
        return cls(teams, any(owners.complete for owners in clusters))

    @cached_property
    def names(self) -> frozenset[str]:
        """The teams that own a namespace."""
        return frozenset(self.teams.values())

    def is_temporary(self, namespace: str) -> bool:
        """Whether the run created the namespace for its own tenants or probes."""
        return namespace not in self.teams and _MADE_BY_RUN.fullmatch(namespace) is not None

    def team_of(self, namespace: str) -> str:
        """Returns the owner of a namespace, or of cluster-scoped objects. Empty if the record does not say."""
        if namespace in self.teams:
            return self.teams[namespace]
        if not namespace or self.is_temporary(namespace):
            return PLATFORM if self.teams or self.complete else ""
        return UNASSIGNED if self.complete else ""

    def locate(self, finding: Finding, suite: str) -> tuple[str, str]:
        """Returns the namespace and the team of a finding. A finding about a whole tenant has only a team."""
        namespace = namespace_of(finding)
        if namespace:
            return namespace, finding.team or self.team_of(namespace)

        if finding.object and finding.object.kind == "Tenant":
            tenant = finding.object.name
        else:
            namespace = text_subjects.possible_namespace(finding.subject, suite)
            if namespace in self.teams:
                return namespace, finding.team or self.team_of(namespace)
            tenant = text_subjects.tenant_in(finding.name or finding.subject)

        # A tenant may be known as a team, or only as the namespace of its name.
        if tenant and tenant in self.names:
            return "", finding.team or tenant

        namespace = tenant if tenant in self.teams else ""
        return namespace, finding.team or self.team_of(namespace)

    def assign[F: Finding](self, findings: tuple[F, ...], suite: str) -> tuple[F, ...]:
        """Returns the findings, with the namespace and the team set on the failed ones."""
        if not (self.teams or self.complete):
            return findings

        assigned = list(findings)
        for index, finding in enumerate(findings):
            if finding.verdict is Verdict.FAILED:
                namespace, team = self.locate(finding, suite)
                if (namespace, team) != (finding.namespace, finding.team):
                    assigned[index] = replace(finding, namespace=namespace, team=team)
        return tuple(assigned)


def by_cluster(facts: Mapping[str, Mapping[str, Any]]) -> dict[str, Owners]:
    """Reads the facts of each cluster. The empty name has the owners for results that span clusters."""
    owners = {name: Owners.of(of_cluster) for name, of_cluster in facts.items() if name}
    return {**owners, "": Owners.merged(owners.values())}
