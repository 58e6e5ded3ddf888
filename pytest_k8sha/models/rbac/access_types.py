"""The parts of the access matrix: a permission (`Pair`), and an RBAC `Rule`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pytest_k8sha.models.rbac.default_permissions import PUBLIC_BINDINGS

SELF_REVIEWS = frozenset(
    {
        ("authorization.k8s.io", "selfsubjectaccessreviews"),
        ("authorization.k8s.io", "selfsubjectrulesreviews"),
        ("authentication.k8s.io", "selfsubjectreviews"),
    }
)
"""The self-reviews that system:basic-user allows every authenticated user."""

HARMLESS = frozenset(
    {
        ("storage.k8s.io", "storageclasses"),
        ("networking.k8s.io", "ingressclasses"),
        ("gateway.networking.k8s.io", "gatewayclasses"),
        ("scheduling.k8s.io", "priorityclasses"),
        ("node.k8s.io", "runtimeclasses"),
        ("certificates.k8s.io", "clustertrustbundles"),
    }
)
"""Cluster-scoped kinds that tenants may read: their objects refer to them, and they reveal nothing about others."""

READING = frozenset({"get", "list", "watch"})


@dataclass(frozen=True)
class Pair:
    """A verb on a resource or subresource. ``name`` is set only if a rule names a single object."""

    verb: str
    group: str
    resource: str
    subresource: str = ""
    name: str = ""

    @property
    def what(self) -> str:
        """The resource as text, such as ``secrets``, ``deployments.apps/scale`` or ``configmaps 'ca'``."""
        resource = f"{self.resource}.{self.group}" if self.group else self.resource
        if self.subresource:
            resource = f"{resource}/{self.subresource}"
        return f"{resource} {self.name!r}" if self.name else resource

    @property
    def granted_to_everybody(self) -> bool:
        """Whether this is a self-review, which Kubernetes or a distribution allows to every user."""
        kind = self.group, self.resource
        return kind in SELF_REVIEWS or any(
            kind in distro.self_reviews for distro in PUBLIC_BINDINGS
        )

    @property
    def tolerable(self) -> bool:
        """Whether any user may have this permission, because it reveals nothing about other tenants."""
        return self.granted_to_everybody or (
            self.verb in READING and (self.group, self.resource) in HARMLESS
        )


@dataclass(frozen=True)
class Rule:
    """One rule of a SelfSubjectRulesReview."""

    verbs: frozenset[str]
    groups: frozenset[str]
    resources: frozenset[str]
    names: tuple[str, ...] = ()

    @classmethod
    def of(cls, data: Mapping[str, Any]) -> Rule:
        return cls(
            verbs=frozenset(data.get("verbs") or ()),
            groups=frozenset(data.get("apiGroups") or ()),
            resources=frozenset(data.get("resources") or ()),
            names=tuple(data.get("resourceNames") or ()),
        )

    def matches(self, pair: Pair) -> bool:
        """Matches like RBAC, ignoring resource names (k8s.io/component-helpers/auth/rbac/validation)."""
        if self.groups.isdisjoint((pair.group, "*")) or self.verbs.isdisjoint((pair.verb, "*")):
            return False
        if not pair.subresource:
            return bool({pair.resource, "*"} & self.resources)
        return bool(
            {f"{pair.resource}/{pair.subresource}", f"*/{pair.subresource}", "*"} & self.resources
        )
