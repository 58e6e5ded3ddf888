"""Computes a user's rules, and the bindings that grant them, from the cluster's Roles and bindings."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

GROUP = "rbac.authorization.k8s.io"
API_VERSION = f"{GROUP}/v1"

ANONYMOUS, UNAUTHENTICATED = "system:anonymous", "system:unauthenticated"
"""The user and the group of a request without credentials."""

ACCOUNT, ACCOUNTS = "system:serviceaccount:", "system:serviceaccounts:"
"""The prefixes of a service account's user name, and of the group of all service accounts in a namespace."""

FOR_USERS = frozenset({"admin", "edit", "view"})
"""Kubernetes' user-facing roles for a namespace, which excludes ``cluster-admin``
(https://kubernetes.io/docs/reference/access-authn-authz/rbac/#user-facing-roles)."""


def subject_name(subject: dict[str, Any], namespace: str) -> str:
    """Returns the user or group name for a subject of a binding in ``namespace``."""
    if subject["kind"] == "ServiceAccount":
        return f"{ACCOUNT}{subject.get('namespace') or namespace}:{subject['name']}"
    return str(subject["name"])


def account_groups(namespace: str) -> tuple[str, ...]:
    """Returns the groups that the API server gives to a service account of a namespace."""
    return "system:serviceaccounts", f"{ACCOUNTS}{namespace}", "system:authenticated"


def account_in(subject: str) -> tuple[str, str]:
    """Returns the namespace and name of the service account that ``User NAME`` stands for. The name is empty for the
    group of all accounts of a namespace, and both are for any other subject."""
    match subject.split(":"):
        case ["User system", "serviceaccount", namespace, name]:
            return namespace, name
        case ["Group system", "serviceaccounts", namespace]:
            return namespace, ""
    return "", ""


def subjects_of(binding: dict[str, Any]) -> list[str]:
    """The subjects as the authorizer sees them: ``User NAME`` or ``Group NAME``."""
    names = []
    for subject in binding.get("subjects") or []:
        kind = "Group" if subject["kind"] == "Group" else "User"  # a service account is a user
        names.append(f"{kind} {subject_name(subject, namespace_of(binding))}")
    return list(dict.fromkeys(names))


def allows_everything(role: dict[str, Any]) -> bool:
    """Returns whether a role allows every verb on every resource, like ``cluster-admin``."""
    return any(
        all("*" in (rule.get(field) or ()) for field in ("verbs", "apiGroups", "resources"))
        for rule in role.get("rules") or ()
    )


class _Grant(NamedTuple):
    """A binding as it applies to one of its subjects, with the rules of its role."""

    binding: dict[str, Any]
    subject: int
    """The position in the binding's subjects."""
    rules: list[dict[str, Any]]

    def order(self) -> tuple[bool, bool, str, int]:
        """Returns the sort key: ClusterRoleBindings first, and RoleBindings of user-facing roles last."""
        is_namespaced = "namespace" in self.binding["metadata"]
        role = self.binding["roleRef"]
        is_usual = is_namespaced and role["kind"] == "ClusterRole" and role["name"] in FOR_USERS
        return is_namespaced, is_usual, name_of(self.binding), self.subject

    def reason(self) -> str:
        """Returns the reason that the RBAC authorizer gives (plugin/pkg/auth/authorizer/rbac of Kubernetes)."""
        namespace = self.binding["metadata"].get("namespace")
        role = self.binding["roleRef"]
        name = name_of(self.binding)
        subject = self.binding["subjects"][self.subject]
        binding = (
            f'RoleBinding "{name}/{namespace}"' if namespace else f'ClusterRoleBinding "{name}"'
        )
        home = (
            f"/{subject.get('namespace') or namespace}"
            if subject["kind"] == "ServiceAccount"
            else ""
        )
        grantee = f'{subject["kind"]} "{subject["name"]}{home}"'
        return f'RBAC: allowed by {binding} of {role["kind"]} "{role["name"]}" to {grantee}'


class RbacRules:
    """The RBAC rules of a cluster, by subject. Raises `RequestError` if an RBAC kind cannot be listed."""

    def __init__(self, cluster: ConnectedCluster) -> None:
        roles = {
            (role["metadata"].get("namespace", ""), name_of(role)): role.get("rules") or []
            for kind in ("ClusterRole", "Role")
            for role in cluster.snapshot.current(API_VERSION, kind)
        }
        # The key is the binding's namespace, whether the subject is a group, and the subject's
        # name.
        self._grants: defaultdict[tuple[str, bool, str], list[_Grant]] = defaultdict(list)
        self._rules_by_scope: dict[str, dict[str, list[dict[str, Any]]]] = {}
        for kind in ("ClusterRoleBinding", "RoleBinding"):
            for binding in cluster.snapshot.current(API_VERSION, kind):
                namespace = binding["metadata"].get("namespace", "")
                reference = binding["roleRef"]
                rules = roles.get(
                    (namespace if reference["kind"] == "Role" else "", reference["name"]), []
                )
                for index, subject in enumerate(binding.get("subjects") or []):
                    name = subject_name(subject, namespace)
                    key = namespace, subject["kind"] == "Group", name
                    self._grants[key].append(_Grant(binding, index, rules))
                    by_subject = self._rules_by_scope.setdefault(namespace, {})
                    by_subject.setdefault(name, []).extend(rules)

    @classmethod
    def of_cluster(cls, cluster: ConnectedCluster) -> RbacRules:
        """Returns the rules of a cluster. The checks of a read-only run share one instance."""
        return cluster.snapshot.derived("rbac", lambda: cls(cluster))

    def of(self, user: str, groups: Iterable[str], namespace: str) -> list[dict[str, Any]]:
        """Returns the rules like a SelfSubjectRulesReview in the namespace."""
        return [
            rule for rules in self.by_reason(user, groups, namespace).values() for rule in rules
        ]

    def bound_in(self, namespace: str) -> dict[str, list[dict[str, Any]]]:
        """Returns the rules that the RoleBindings of a namespace grant, by the name of the user or group. For an empty
        ``namespace``, those of the ClusterRoleBindings."""
        return self._rules_by_scope.get(namespace, {})

    def by_reason(
        self, user: str, groups: Iterable[str], namespace: str
    ) -> dict[str, list[dict[str, Any]]]:
        """Returns the rules of each binding that applies to the user, by the reason that the RBAC authorizer gives for
        it. ClusterRoleBindings come first, and RoleBindings of Kubernetes' user-facing roles last."""
        subjects = [(False, user), *((True, group) for group in groups)]
        grants: list[_Grant] = []
        for scope in {"", namespace}:
            for subject in subjects:
                grants += self._grants.get((scope, *subject), ())

        # A binding can match the user and its groups, but gives one reason.
        first: dict[int, _Grant] = {}
        for grant in sorted(grants, key=_Grant.order):
            first.setdefault(id(grant.binding), grant)

        return {grant.reason(): grant.rules for grant in first.values()}
