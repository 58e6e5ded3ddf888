"""Bindings whose subjects are open to everybody: anonymous requests, all authenticated users, all service accounts.

The permissions are evaluated, not the names of roles and bindings: a default binding fails once its role is widened.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.rbac import openshift
from pytest_k8sha.models.rbac.access_types import READING, Pair
from pytest_k8sha.models.rbac.default_permissions import WithDistributions
from pytest_k8sha.models.rbac.grants import DEFAULT_BINDINGS, format_rule
from pytest_k8sha.models.rbac.rbac_rules import ANONYMOUS, API_VERSION, UNAUTHENTICATED, account_in

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

ANONYMOUS_SUBJECTS = (f"User {ANONYMOUS}", f"Group {UNAUTHENTICATED}")
ALL_ACCOUNTS = "Group system:serviceaccounts"

_KUBERNETES_SUBJECTS = {
    **dict.fromkeys(ANONYMOUS_SUBJECTS, "every request without credentials"),
    "Group system:authenticated": "every authenticated user and service account",
    ALL_ACCOUNTS: "every service account",
}
PUBLIC_SUBJECTS = WithDistributions(
    _KUBERNETES_SUBJECTS, lambda distribution: distribution.subjects
)
"""Who each subject stands for. The kind matters: a Group named system:anonymous has no members."""

PUBLIC_PATHS = frozenset(
    {"", "api", "apis", "openapi", "version", "healthz", "livez", "readyz", ".well-known", "openid"}
)
"""The first segment of the non-resource URLs for discovery, health checks and service account issuer discovery."""

CLUSTER_INFO = "kube-public", Pair("get", "", "configmaps", name="cluster-info")
"""kubeadm publishes this ConfigMap to joining nodes, which have no credentials yet."""


@dataclass(frozen=True)
class Grant:
    """A rule that gives a subject more than the defaults. ``source`` is the role that declares the rule."""

    binding: Object
    subject: str
    rule: Object
    source: str

    @property
    def role(self) -> str:
        return f"{self.binding['roleRef']['kind']} {self.binding['roleRef']['name']}"

    @property
    def code(self) -> str:
        """The code for this rule alone; see `cause_code`."""
        fields = ("verbs", "resources", "nonResourceURLs")
        rule = ":".join(
            ",".join(sorted(self.rule[field])) for field in fields if self.rule.get(field)
        )
        return f"public-binding:{self.subject.partition(' ')[2]}:{rule}"

    @property
    def description(self) -> str:
        namespace = namespace_of(self.binding)
        members = (
            PUBLIC_SUBJECTS.get(self.subject)
            or f"any pod of namespace {account_namespace(self.subject)}"
        )
        origin = (
            self.role if self.source == self.role else f"{self.role}, aggregated from {self.source}"
        )
        scope = f"in namespace {namespace}" if namespace else "cluster-wide"
        return f"{self.subject} ({members}) is granted {format_rule(self.rule)} {scope} by {origin}"

    @property
    def remedy(self) -> str:
        if self.subject in DEFAULT_BINDINGS.get(self.binding["roleRef"]["name"], ()):
            return f"remove this rule from {self.source}; keep the binding, because clients need the default rules"
        return (
            "first bind the users or service accounts that need these permissions by name, then remove "
            f"{self.subject} from {binding_name(self.binding)}"
        )


class Roles:
    """Roles and ClusterRoles, from a cluster or from manifests."""

    def __init__(self, roles: Iterable[Object], cluster_roles: Iterable[Object]) -> None:
        self._roles = {
            (role["metadata"].get("namespace", ""), name_of(role)): role for role in roles
        }
        self._cluster_roles = {name_of(role): role for role in sorted(cluster_roles, key=name_of)}

    def of(self, binding: Object) -> Object | None:
        """The role that a binding refers to; None if it is unknown."""
        reference = binding["roleRef"]
        if reference["kind"] == "Role":
            return self._roles.get((namespace_of(binding), reference["name"]))
        return self._cluster_roles.get(reference["name"])

    def grants(self, binding: Object, subject: str) -> list[Grant]:
        """The rules of the binding's role that exceed the defaults; those that include Secrets come first."""
        role = self.of(binding)
        if not role:
            return []

        kind = binding["roleRef"]["kind"]
        grants = []
        for source in self._sources(role, {name_of(role)}):
            for rule in source.get("rules") or []:
                if not is_default_rule(rule, subject, namespace_of(binding)):
                    grants.append(Grant(binding, subject, rule, f"{kind} {name_of(source)}"))

        return sorted(grants, key=lambda grant: not _includes_secrets(grant.rule))

    def _sources(self, role: Object, visited: set[str]) -> Iterator[Object]:
        """The ClusterRoles that are aggregated into a role, then the role itself."""
        for selector in (role.get("aggregationRule") or {}).get("clusterRoleSelectors") or []:
            for name, other in self._cluster_roles.items():
                if name not in visited and selects(selector, labels_of(other)):
                    visited.add(name)
                    yield from self._sources(other, visited)

        yield role


def _includes_secrets(rule: Object) -> bool:
    resources = rule.get("resources") or ()
    return "secrets" in resources or "*" in resources


def is_default_rule(rule: Object, subject: str, namespace: str) -> bool:
    """Whether a rule grants only what Kubernetes and its distributions grant to everybody. ``namespace`` is that of the
    RoleBinding, and empty for a ClusterRoleBinding."""
    verbs = rule.get("verbs") or []
    public = PUBLIC_PATHS | openshift.PATHS
    if not namespace:  # non-resource URLs have no effect in a RoleBinding
        for url in rule.get("nonResourceURLs") or []:
            first_segment = url.removeprefix("/").partition("/")[0]
            if first_segment not in public or set(verbs) - {"get", "head"}:
                return False

    return all(_is_default(pair, subject, namespace) for pair in pairs_of_rule(rule, verbs))


def pairs_of_rule(rule: Object, verbs: Sequence[str]) -> Iterator[Pair]:
    """Yields each of the verbs on each resource and name of a rule."""
    groups = rule.get("apiGroups") or []
    resources = rule.get("resources") or []
    names = rule.get("resourceNames") or [""]
    for verb, group, path, name in product(verbs, groups, resources, names):
        resource, _, subresource = path.partition("/")
        yield Pair(verb, group, resource, subresource, name)


def _is_default(pair: Pair, subject: str, namespace: str) -> bool:
    anonymous = subject in ANONYMOUS_SUBJECTS
    if pair.tolerable or (namespace, pair) == CLUSTER_INFO:
        return True
    # PodSecurityPolicy was removed in Kubernetes 1.25. EKS bound one to all users.
    if pair.resource == "podsecuritypolicies":
        return True
    if openshift.grants_by_default(pair.verb, pair.what, namespace, anonymous=anonymous):
        return True

    # Add-ons publish their version or CA bundle to all users in a named ConfigMap.
    published = (
        bool(namespace and pair.name) and pair.verb in READING and pair.resource == "configmaps"
    )
    return published and not anonymous


def namespace_of(binding: Object) -> str:
    """Returns the namespace of a binding; empty for a ClusterRoleBinding, where the API server ignores it."""
    if binding.get("kind") == "ClusterRoleBinding":
        return ""
    return str(binding["metadata"].get("namespace") or "")


def binding_ref(binding: Object) -> ObjectRef:
    namespace = namespace_of(binding)
    return ObjectRef(
        "RoleBinding" if namespace else "ClusterRoleBinding",
        name_of(binding),
        namespace,
        API_VERSION,
    )


def binding_name(binding: Object) -> str:
    return str(binding_ref(binding))


def account_namespace(subject: str) -> str:
    """The namespace if the subject is its default service account or the group of all its accounts; otherwise empty."""
    namespace, name = account_in(subject)
    return namespace if name in {"", "default"} else ""
