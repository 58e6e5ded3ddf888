"""Revokes what a binding grants to tenants beyond their own scope.

A fix is derived from the binding and not from a finding, so all findings that the binding causes carry the same one.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.clusters.kube.objects import name_of
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.rules.tenancy import credentials, grants
from pytest_k8sha.rules.tenancy.access import READING, VERBS, Pair, Rule
from pytest_k8sha.rules.tenancy.fixes import pod_specs
from pytest_k8sha.rules.tenancy.messages import listed
from pytest_k8sha.rules.tenancy.platform_evidence import platform_of
from pytest_k8sha.rules.tenancy.rbac_public import (
    ANONYMOUS_SUBJECTS,
    account_namespace,
    binding_name,
    namespace_of,
    subjects_of,
)
from pytest_k8sha.rules.tenancy.rbac_rules import API_VERSION
from pytest_k8sha.rules.workloads.namespaces import is_add_on, is_system

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.rules.tenancy.tenant import Tenant

    Object = Mapping[str, Any]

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
        if (
            finding.verdict is Verdict.FAILED
            and not finding.fix
            and (grant := grants.grant_of(finding))
        ):
            binding, subject = grant
            fixes = fixes or BindingFixes(tenants[0].cluster, tenants)
            fix = fixes.for_subject(
                binding.namespace, binding.name, grants.authorizer_name(subject)
            )
            judge.findings[index] = replace(finding, fix=fix)


def owners(tenants: Sequence[Tenant], subject: str) -> list[Tenant]:
    """Returns the tenants that a subject such as ``Group NAME`` belongs to."""
    namespace = _account(subject)[0]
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
    return [
        role
        for role, p in tenant.personas.items()
        if name in (p.groups if kind == "Group" else (p.user,))
    ]


def _account(subject: str) -> tuple[str, str]:
    """The namespace and name of a service account. The name is empty for the group of all accounts of a namespace."""
    match subject.split(":"):
        case ["User system", "serviceaccount", namespace, name]:
            return namespace, name
        case ["Group system", "serviceaccounts", namespace]:
            return namespace, ""
    return "", ""


class BindingFixes:
    """The fixes for the bindings of a cluster. Without ``tenants``, only anonymous users and the default service
    accounts of application namespaces are removed."""

    def __init__(self, cluster: Cluster, tenants: Sequence[Tenant] = ()) -> None:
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
                self._fixes[namespace, name] = self._by_subject(binding) if binding else {}
            except K8shaError:
                self._fixes[namespace, name] = {}

        return self._fixes[namespace, name].get(subject)

    def _list(self, kind: str, namespace: str) -> Sequence[Object]:
        return self._cluster.snapshot.current(
            API_VERSION, kind if namespace else f"Cluster{kind}", namespace
        )

    @cached_property
    def _platform(self) -> Mapping[str, str]:
        return platform_of(self._cluster)

    @cached_property
    def _login(self) -> set[str]:
        user, groups = self._cluster.snapshot.derived(
            "login", lambda: credentials.whoami(self._cluster.client)
        )
        return {f"User {user}", *(f"Group {group}" for group in groups)}

    def _by_subject(self, binding: Object) -> dict[str, Fix]:
        namespace = namespace_of(binding)
        reference = binding["roleRef"]
        roles = self._list("Role", namespace if reference["kind"] == "Role" else "")
        role = next((role for role in roles if name_of(role) == reference["name"]), None)
        if (
            role is None
            or grants.is_default(binding)
            or reference["name"] in grants.DEFAULT_BINDINGS
        ):
            return {}

        everything = not namespace and any(map(_grants_everything, role.get("rules") or ()))
        subjects = [s for s in subjects_of(binding) if self._may_lose(s, cluster_admin=everything)]
        removed = [subject for subject in subjects if self._must_leave(subject, namespace, role)]
        kept = [subject for subject in subjects_of(binding) if subject not in removed]
        needed = []
        sentences = []
        if removed:
            needed.append(_removal(binding, removed))
            names = listed(removed)
            name = binding_name(binding)
            scope = f"in namespace {namespace}" if namespace else "cluster-wide"
            action = f"Remove {names} from {name}" if kept else f"Delete {name}"
            sentences.append(f"{action}; {names} will lose {role['kind']} {name_of(role)} {scope}")

        if kept and {*kept} <= {*subjects} and (narrowing := self._narrowing(binding, role, kept)):
            needed.append(narrowing[0])
            sentences.append(
                f"Narrow Role {namespace}/{name_of(role)}; {listed(kept)} will {narrowing[1]}"
            )
            removed += kept

        return dict.fromkeys(removed, Fix(". ".join(sentences) + ".", tuple(needed)))

    def _may_lose(self, subject: str, *, cluster_admin: bool) -> bool:
        """False for the user who runs the check, for what may be the platform, and for an account that pods use."""
        if subject in self._login:
            return False
        if subject in ANONYMOUS_SUBJECTS:
            return True

        namespace = _account(subject)[0]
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
        namespace, account = _account(subject)
        templates = pod_specs.read(self._cluster, namespace)
        if templates is None:
            return True

        accounts = self._cluster.snapshot.current("v1", "ServiceAccount", namespace)
        automount = {
            name_of(obj): obj.get("automountServiceAccountToken", True) for obj in accounts
        }
        for spec in (template["spec"] for template in templates.values()):
            runs_as = spec.get("serviceAccountName") or "default"
            sources = [
                s
                for v in spec.get("volumes") or ()
                for s in (v.get("projected") or {}).get("sources") or ()
            ]
            mounted = spec.get("automountServiceAccountToken", automount.get(runs_as, True))
            if account in {"", runs_as} and (
                mounted or any("serviceAccountToken" in source for source in sources)
            ):
                return True
        return False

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
        roles = [
            role for tenant in owners(self._tenants, subject) for role in _roles(tenant, subject)
        ]
        if roles and all("view" in role for role in roles):
            return FORBIDDEN_TO_VIEWERS
        return FORBIDDEN

    def _narrowing(
        self, binding: Object, role: Object, subjects: Sequence[str]
    ) -> tuple[Change, str] | None:
        """Removes the forbidden permissions from a Role that only these subjects have."""
        if role["kind"] != "Role" or grants.is_default(role):
            return None

        bindings = self._list("RoleBinding", namespace_of(binding))
        forbidden = self._forbidden(subjects[0])
        rules = self._without(role, forbidden)
        shared = sum(other["roleRef"] == binding["roleRef"] for other in bindings) > 1
        if (
            shared
            or not rules
            or rules == role["rules"]
            or any(self._forbidden(s) != forbidden for s in subjects)
        ):
            return None

        steps = [
            {"op": "test", "path": "/rules", "value": role["rules"]},
            {"op": "replace", "path": "/rules", "value": rules},
        ]
        lost = {
            resource: verbs
            for rule in role["rules"]
            for resource, verbs in _granted(rule, forbidden).items()
        }
        effect = "lose " + " and ".join(
            f"{', '.join(verbs)} on {resource}" for resource, verbs in lost.items()
        )
        if any(
            "*" in (rule.get("resources") or ()) and _granted(rule, forbidden)
            for rule in role["rules"]
        ):
            effect += ", and all core subresources except pods/log"

        return changes.patch(role, steps, "json"), effect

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

                core = [
                    k.plural
                    for k in self._cluster.kinds
                    if k.namespaced and not k.group and "get" in k.verbs
                ]
                resources = sorted([*core, "pods/log"])

            verbs = VERBS if "*" in rule["verbs"] else rule["verbs"]
            parts = [
                {**rule, "apiGroups": [group for group in rule["apiGroups"] if group]},
                {
                    **rule,
                    "apiGroups": [""],
                    "resources": [name for name in resources if name not in granted],
                },
                *(
                    {
                        **rule,
                        "apiGroups": [""],
                        "resources": [name],
                        "verbs": [v for v in verbs if v not in lost],
                    }
                    for name, lost in granted.items()
                ),
            ]
            rules += [
                part for part in parts if part["apiGroups"] and part["resources"] and part["verbs"]
            ]
        return rules


def _granted(rule: Object, forbidden: Mapping[str, frozenset[str]]) -> dict[str, list[str]]:
    """The forbidden verbs that a rule grants, by resource."""
    matches = Rule.of(rule).matches
    granted = {
        name: [verb for verb in sorted(verbs) if matches(Pair(verb, "", *name.split("/")))]
        for name, verbs in forbidden.items()
    }
    return {name: verbs for name, verbs in granted.items() if verbs}


def _grants_everything(rule: Object) -> bool:
    return all("*" in (rule.get(key) or ()) for key in ("apiGroups", "resources", "verbs"))


def _removal(binding: Object, removed: Sequence[str]) -> Change:
    subjects = binding["subjects"]
    entries = [
        (i, s)
        for i, s in enumerate(subjects)
        if subjects_of({**binding, "subjects": [s]})[0] in removed
    ]
    if len(entries) == len(subjects):
        return changes.delete(binding)

    steps: list[Object] = []
    for index, subject in reversed(entries):
        path = f"/subjects/{index}"
        steps += [{"op": "test", "path": path, "value": subject}, {"op": "remove", "path": path}]

    return changes.patch(binding, steps, "json")
