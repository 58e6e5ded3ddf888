"""The parts of the access matrix: a permission (`Pair`), an RBAC `Rule`, and the permissions of a persona (`Scan`)."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.rules.tenancy.permissions.authorizers import Authorizers
from pytest_k8sha.rules.tenancy.permissions.default_permissions import (
    DEFAULT_PERMISSIONS,
    PUBLIC_BINDINGS,
)

if TYPE_CHECKING:
    from pytest_k8sha.rules.tenancy.tenant import Persona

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


@dataclass(eq=False)
class Scan:
    """The permissions of one persona in one scope: ``decided`` pairs, for which it got ``asked`` access reviews."""

    persona: Persona
    namespace: str
    allowed: list[tuple[Pair, str]] = field(default_factory=list)
    decided: int = 0
    asked: int = 0
    problems: list[str] = field(default_factory=list)
    groups: frozenset[str] | None = None
    """The API groups that the rules name; None if the list of rules may be incomplete."""
    bindings: dict[Pair, list[str]] = field(default_factory=dict)
    """The reason for each binding that grants an allowed pair. ``allowed`` has the first."""
    spaces: Sequence[str] = ()
    """The namespaces with the same bindings, for which the result holds."""
    computed: bool = False
    """Whether ``allowed`` comes from the RBAC rules, instead of a review of each pair."""

    @property
    def basis(self) -> str:
        """How the permissions were decided, as a phrase for a finding."""
        if self.computed:
            return "computed from the RBAC rules, with a sample of access reviews"
        if Authorizers.of(self.persona.cluster).may_grant_unseen(self.persona):
            return "by access reviews, which do not show this user's cloud roles"
        return "by access reviews"

    @property
    def where(self) -> str:
        return self.namespace or "the cluster scope"

    def reasons(
        self, leave_out: Callable[[Pair], bool] = lambda pair: pair.granted_to_everybody
    ) -> dict[str, list[Pair]]:
        """Groups the allowed pairs by the reason, once for each binding that grants them. Omits those that the
        distribution grants to all users."""
        by_reason: dict[str, list[Pair]] = {}
        for pair, first in self.allowed:
            for reason in self.bindings.get(pair) or [first]:
                is_default = any(
                    distro.is_default(pair.verb, pair.what, reason)
                    for distro in DEFAULT_PERMISSIONS
                )
                if not (leave_out(pair) or is_default):
                    by_reason.setdefault(reason, []).append(pair)
        return by_reason


Questions = Mapping[Scan, Sequence[Pair]]
"""Scans, each with the pairs that are to be decided for it."""

Review = tuple[Scan, str, Pair]
"""One access review: whether the persona of a scan has a permission in a namespace."""
