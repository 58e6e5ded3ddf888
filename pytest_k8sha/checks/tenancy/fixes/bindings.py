"""Revokes what a binding grants to tenants beyond their own scope.

A fix is derived from the binding and not from a finding, so all findings that the binding causes carry the same one.

A subject that should not have the role there is removed from the binding. If the others may keep the role but not
its `FORBIDDEN` permissions, a Role that only they have is narrowed. A subject is a text such as ``User alice`` or
``Group developers``.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.fixes import pod_specs
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.rbac import grants
from pytest_k8sha.models.rbac.access import VERBS
from pytest_k8sha.models.rbac.access_types import READING, Pair, Rule
from pytest_k8sha.models.rbac.rbac_public import (
    ANONYMOUS_SUBJECTS,
    account_namespace,
    binding_name,
    namespace_of,
)
from pytest_k8sha.models.rbac.rbac_rules import (
    API_VERSION,
    account_in,
    allows_everything,
    subjects_of,
)
from pytest_k8sha.models.tenants import credentials
from pytest_k8sha.models.tenants.discovery.platform_evidence import platform_of
from pytest_k8sha.models.tenants.messages import listed
from pytest_k8sha.models.workloads.namespaces import is_add_on, is_system

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

FORBIDDEN = {
    "resourcequotas": frozenset(VERBS) - READING,
    "resourcequotas/status": frozenset(VERBS) - READING,
    "limitranges": frozenset(VERBS) - READING,
    "serviceaccounts": frozenset({"impersonate"}),
}
"""The verbs on core resources that no tenant may have, even in its own namespace."""
FORBIDDEN_TO_VIEWERS = {**FORBIDDEN, "secrets": READING}


def attach(judge: Judge, tenants: Sequence[Tenant]) -> None:
    """Adds the fix to each failed finding whose request a binding allowed."""
    fixes = None
    for index, finding in enumerate(judge.findings):
        if finding.verdict is not Verdict.FAILED or finding.fix:
            continue

        grant = grants.grant_of(finding)
        if not grant:
            continue

        binding, subject = grant
        fixes = fixes or BindingFixes(tenants[0].cluster, tenants)
        fix = fixes.for_subject(binding.namespace, binding.name, grants.authorizer_name(subject))
        judge.findings[index] = replace(finding, fix=fix)


def owners(tenants: Sequence[Tenant], subject: str) -> list[Tenant]:
    """Returns the tenants that a subject such as ``Group NAME`` belongs to."""
    namespace, _ = account_in(subject)
    if namespace:
        return [tenant for tenant in tenants if namespace in tenant.namespaces]
    name = subject.partition(" ")[2]
    return [
        t
        for t in tenants
        if not name.startswith("system:") and (name in t.expects.members or _roles(t, subject))
    ]


def _roles(tenant: Tenant, subject: str) -> list[str]:
    """The roles of the personas that are this user, or are in this group."""
    kind, _, name = subject.partition(" ")
    personas = tenant.personas.items()
    if kind == "Group":
        return [role for role, persona in personas if name in persona.groups]
    return [role for role, persona in personas if name == persona.user]


class BindingFixes:
    """The fixes for the bindings of a cluster. Without ``tenants``, only anonymous users and the default service
    accounts of application namespaces are removed."""

    def __init__(self, cluster: ConnectedCluster, tenants: Sequence[Tenant] = ()) -> None:
        self._cluster = cluster
        self._tenants = tenants
        self._fixes: dict[tuple[str, str], dict[str, Fix]] = {}

    def for_reason(self, reason: str) -> Fix | None:
        """Returns the fix for the binding and subject in a reason of the authorizer."""
        grant = grants.granted_by(reason)
        return self.for_subject(*grant) if grant else None

    def for_subject(self, namespace: str, name: str, subject: str) -> Fix | None:
        """Returns the fix for a binding, if it revokes the offending permissions of this subject."""
        if (namespace, name) not in self._fixes:
            try:
                binding = next(
                    (b for b in self._list("RoleBinding", namespace) if name_of(b) == name), None
                )
                self._fixes[namespace, name] = self._fixes_by_subject(binding) if binding else {}
            except K8shaError:
                self._fixes[namespace, name] = {}

        return self._fixes[namespace, name].get(subject)

    def _list(self, kind: str, namespace: str) -> Sequence[Object]:
        """Lists a kind in a namespace or, without one, its cluster-scoped form: ClusterRole for Role."""
        return self._cluster.snapshot.current(
            API_VERSION, kind if namespace else f"Cluster{kind}", namespace
        )

    @cached_property
    def _platform(self) -> Mapping[str, str]:
        return platform_of(self._cluster)

    @cached_property
    def _login(self) -> set[str]:
        """The user who runs the check, and that user's groups, as subjects."""
        user, groups = self._cluster.snapshot.derived(
            "login", lambda: credentials.whoami(self._cluster.client)
        )
        return {f"User {user}", *(f"Group {group}" for group in groups)}

    def _fixes_by_subject(self, binding: Object) -> dict[str, Fix]:
        """Returns the one fix of a binding, for each subject from which it takes permissions."""
        namespace = namespace_of(binding)
        reference = binding["roleRef"]
        roles = self._list("Role", namespace if reference["kind"] == "Role" else "")
        role = next((role for role in roles if name_of(role) == reference["name"]), None)
        if role is None:
            return {}
        if grants.is_default(binding) or reference["name"] in grants.DEFAULT_BINDINGS:
            return {}

        subjects = subjects_of(binding)
        is_admin = not namespace and allows_everything(role)
        may_lose = [each for each in subjects if self._may_lose(each, cluster_admin=is_admin)]
        removed = [subject for subject in may_lose if self._must_leave(subject, namespace, role)]
        kept = [subject for subject in subjects if subject not in removed]

        needed = []
        sentences = []
        if removed:
            needed.append(_removal(binding, removed))
            names = listed(removed)
            name = binding_name(binding)
            scope = f"in namespace {namespace}" if namespace else "cluster-wide"
            action = f"Remove {names} from {name}" if kept else f"Delete {name}"
            sentences.append(f"{action}; {names} will lose {role['kind']} {name_of(role)} {scope}")

            # A person or a pipeline may have no other binding for its own namespaces.
            if not namespace and any(owners(self._tenants, subject) for subject in removed):
                sentences.append("First grant what is still needed with RoleBindings")

        # A narrower role affects everybody who keeps the binding.
        narrowing = None
        if kept and set(kept) <= set(may_lose):
            narrowing = self._narrowing(binding, role, kept)

        affected = list(removed)
        if narrowing:
            change, effect = narrowing
            needed.append(change)
            sentences.append(
                f"Narrow Role {namespace}/{name_of(role)}; {listed(kept)} will {effect}"
            )
            affected += kept

        return dict.fromkeys(affected, Fix(". ".join(sentences) + ".", tuple(needed)))

    def _may_lose(self, subject: str, *, cluster_admin: bool) -> bool:
        """Whether a fix may take permissions from a subject.

        False for the user who runs the check, for what may be the platform, and for an account that pods use.
        """
        if subject in self._login:
            return False
        if subject in ANONYMOUS_SUBJECTS:
            return True

        namespace, _ = account_in(subject)
        # A person who administers the cluster may be an operator who also works in a tenant.
        if not namespace:
            return len(owners(self._tenants, subject)) == 1 and not cluster_admin

        is_shared = is_add_on(namespace) or namespace in self._platform
        is_of_team = owners(self._tenants, subject) or (
            account_namespace(subject) and not is_shared
        )
        return bool(is_of_team) and not is_system(namespace) and not self._may_be_mounted(subject)

    def _may_be_mounted(self, subject: str) -> bool:
        """Whether a workload mounts a token of the account, or that is unknown."""
        namespace, account = account_in(subject)
        users = pod_specs.token_users(self._cluster, namespace, account)
        return users is None or bool(users)

    def _must_leave(self, subject: str, namespace: str, role: Object) -> bool:
        """Whether the subject should have none of the role's permissions here."""
        home = [
            tenant for tenant in owners(self._tenants, subject) if namespace in tenant.namespaces
        ]
        # A default account of the platform is only reported at cluster scope.
        if account_namespace(subject):
            return not namespace or bool(owners(self._tenants, subject))
        return not home or self._without(role, self._forbidden(subject)) == []

    def _forbidden(self, subject: str) -> Mapping[str, frozenset[str]]:
        """Returns the verbs that a subject must not have in its own namespaces, by resource."""
        roles = [
            role for tenant in owners(self._tenants, subject) for role in _roles(tenant, subject)
        ]
        if roles and all("view" in role for role in roles):
            return FORBIDDEN_TO_VIEWERS
        return FORBIDDEN

    def _narrowing(
        self, binding: Object, role: Object, subjects: Sequence[str]
    ) -> tuple[Change, str] | None:
        """Removes the forbidden permissions from a Role that only these subjects have. Also returns the effect."""
        if role["kind"] != "Role" or grants.is_default(role):
            return None

        bindings = self._list("RoleBinding", namespace_of(binding))
        forbidden = self._forbidden(subjects[0])
        rules = self._without(role, forbidden)
        is_shared = sum(other["roleRef"] == binding["roleRef"] for other in bindings) > 1
        if is_shared or not rules or rules == role["rules"]:
            return None
        if any(self._forbidden(subject) != forbidden for subject in subjects):
            return None

        steps = [
            {"op": "test", "path": "/rules", "value": role["rules"]},
            {"op": "replace", "path": "/rules", "value": rules},
        ]
        return changes.patch(role, steps, "json"), _describe_loss(role, forbidden)

    def _without(
        self, role: Object, forbidden: Mapping[str, frozenset[str]]
    ) -> list[Object] | None:
        """The rules of a role without the forbidden permissions; None if a wildcard would need a decision."""
        rules: list[Object] = []
        for rule in role.get("rules") or ():
            granted = _granted(rule, forbidden)
            if not granted:
                rules.append(rule)
                continue

            resources = rule["resources"]
            if "*" in rule["apiGroups"] or any(resource.startswith("*/") for resource in resources):
                return None
            if "*" in resources:
                if not READING.issuperset(rule["verbs"]):
                    return None
                resources = self._readable_core_resources()

            rules += _split(rule, resources, granted)
        return rules

    def _readable_core_resources(self) -> list[str]:
        """Returns what replaces ``*`` in a rule for reading. RBAC has no way to exclude a resource."""
        resources = ["pods/log"]
        for kind in self._cluster.kinds:
            if kind.namespaced and not kind.group and "get" in kind.verbs:
                resources.append(kind.plural)
        return sorted(resources)


def _split(rule: Object, resources: Sequence[str], lost: Mapping[str, list[str]]) -> list[Object]:
    """Splits a rule into rules that grant the same, except for the ``lost`` verbs on core resources."""
    other_groups = [group for group in rule["apiGroups"] if group]
    other_resources = [name for name in resources if name not in lost]
    parts = [
        {**rule, "apiGroups": other_groups},
        {**rule, "apiGroups": [""], "resources": other_resources},
    ]

    verbs = VERBS if "*" in rule["verbs"] else rule["verbs"]
    for name, lost_verbs in lost.items():
        remaining = [verb for verb in verbs if verb not in lost_verbs]
        parts.append({**rule, "apiGroups": [""], "resources": [name], "verbs": remaining})

    return [part for part in parts if part["apiGroups"] and part["resources"] and part["verbs"]]


def _describe_loss(role: Object, forbidden: Mapping[str, frozenset[str]]) -> str:
    lost: dict[str, list[str]] = {}
    replaces_wildcard = False
    for rule in role["rules"]:
        granted = _granted(rule, forbidden)
        lost.update(granted)
        if granted and "*" in rule["resources"]:
            replaces_wildcard = True

    losses = " and ".join(f"{', '.join(verbs)} on {resource}" for resource, verbs in lost.items())
    if replaces_wildcard:
        return f"lose {losses}, and all core subresources except pods/log"
    return f"lose {losses}"


def _granted(rule: Object, forbidden: Mapping[str, frozenset[str]]) -> dict[str, list[str]]:
    """The forbidden verbs that a rule grants, by resource."""
    parsed = Rule.of(rule)
    granted: dict[str, list[str]] = {}
    for name, verbs in forbidden.items():
        resource, _, subresource = name.partition("/")
        for verb in sorted(verbs):
            if parsed.matches(Pair(verb, "", resource, subresource)):
                granted.setdefault(name, []).append(verb)
    return granted


def _removal(binding: Object, removed: Sequence[str]) -> Change:
    """Returns the change that removes subjects from a binding, or deletes it if none would remain."""
    subjects = binding["subjects"]
    entries = []
    for index, subject in enumerate(subjects):
        name = subjects_of({**binding, "subjects": [subject]})[0]
        if name in removed:
            entries.append((index, subject))
    if len(entries) == len(subjects):
        return changes.delete(binding)

    steps: list[Object] = []
    # From the end, so that a removal does not shift the indexes of the next ones.
    for index, subject in reversed(entries):
        path = f"/subjects/{index}"
        steps += [{"op": "test", "path": path, "value": subject}, {"op": "remove", "path": path}]

    return changes.patch(binding, steps, "json")
