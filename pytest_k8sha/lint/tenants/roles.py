"""Finds roles that give the users of a namespace more than they seem to, and RBAC rules that grant nothing.

Only bindings to users and groups count: the service accounts of controllers need such permissions.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.lint.api_versions import GROUPS, SERVED
from pytest_k8sha.lint.declarations import lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath, Rule
from pytest_k8sha.lint.tenants.rules import WIDE_ROLE
from pytest_k8sha.models.rbac import access_types
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.rbac.rbac_rules import GROUP as RBAC

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.containers.pods import Scope

EMPTY_RULE = Rule(
    "LNT-083",
    "warning",
    "An RBAC rule that grants nothing",
    "The API server accepts any name in a rule, and denies the requests that the rule was meant to allow.",
    "name the resource and its API group as kubectl api-resources prints them",
)

_READ = ("get", "list", "watch")
_WRITE = ("create", "update", "patch", "delete")
_CREATE_OR_CHANGE = ("create", "update", "patch")
_CHANGE_OR_DELETE = ("update", "patch", "delete")


def _pairs(verbs: tuple[str, ...], group: str, *resources: str) -> list[Pair]:
    return [Pair(verb, group, resource) for resource in resources for verb in verbs]


_DANGEROUS = {
    "writes-endpoints": (
        [
            *_pairs(_CREATE_OR_CHANGE, "", "endpoints"),
            *_pairs(_CREATE_OR_CHANGE, "discovery.k8s.io", "endpointslices"),
        ],
        "can send the traffic of a Service to the pods of another tenant (TEN-HIJ-001, TEN-HIJ-002)",
    ),
    "writes-limits": (
        _pairs(_CHANGE_OR_DELETE, "", "resourcequotas", "limitranges"),
        "can lift the limits of the namespace (TEN-QUO-006)",
    ),
    "writes-namespace": (
        _pairs(("update", "patch"), "", "namespaces"),
        "can change the labels that Pod Security and NetworkPolicies select (TEN-NSP-001)",
    ),
    "escalates": (
        _pairs(("escalate", "bind"), RBAC, "roles", "clusterroles"),
        "can grant themselves any permission in the namespace (TEN-ESC-001, TEN-ESC-002)",
    ),
}
"""The permissions that the tenancy suite forbids, by cause code, with their consequence."""

_READS_SECRETS = _pairs(_READ, "", "secrets")
_RUNS_PODS = _pairs(("create",), "apps", "deployments", "statefulsets", "daemonsets", "replicasets")
_RUNS_PODS += [Pair("create", "", "pods"), *_pairs(("create",), "batch", "jobs", "cronjobs")]
_GROUP_OF = {
    plural_of(kind).lower(): version.rpartition("/")[0] for kind, version in SERVED.items()
}
_SINGULAR = {kind.lower(): plural_of(kind).lower() for kind in SERVED if kind != "Endpoints"}


def _allowed(rule: Object, pairs: list[Pair]) -> list[Pair]:
    """Returns those of the permissions that a rule grants on all objects, and not only on some by name."""
    if rule.get("resourceNames"):
        return []
    return [pair for pair in pairs if access_types.Rule.of(rule).matches(pair)]


def _role_of(binding: Object, scope: Scope) -> Object:
    """Returns the role of a binding; empty if it is not in the manifests."""
    reference = binding["roleRef"]
    namespace = binding["metadata"]["namespace"] if reference["kind"] == "Role" else ""
    return scope.by_name(RBAC, reference["kind"], namespace).get(reference["name"], {})


@lint_rule(WIDE_ROLE, kinds=[("rbac.authorization.k8s.io", "RoleBinding")])
def role_binding(binding: Object, scope: Scope) -> Iterator[Finding]:
    """Reports what the role of a binding to users or groups lets them do beyond what it seems to."""
    subjects = binding.get("subjects") or []
    if not any(
        s["kind"] in {"User", "Group"} and not s["name"].startswith("system:") for s in subjects
    ):
        return

    role = _role_of(binding, scope)
    rules = role.get("rules") or []
    is_read_only = all(set(rule["verbs"]) <= set(_READ) for rule in rules)
    writes_secrets = any(_allowed(rule, _pairs(_WRITE, "", "secrets")) for rule in rules)
    for index, rule in enumerate(rules):
        at = FieldPath(role, ("rules", index, "resources"))
        for code, (pairs, consequence) in _DANGEROUS.items():
            allowed = _allowed(rule, pairs)
            if allowed:
                resources = " and ".join(dict.fromkeys(pair.resource for pair in allowed))
                message = f"its users may {allowed[0].verb} {resources}, and so {consequence}"
                yield WIDE_ROLE.failed(
                    code, at, message, f"allow only get, list and watch on {resources}"
                )

        if not _allowed(rule, _READS_SECRETS) or writes_secrets:
            continue
        if is_read_only and "*" in rule["resources"]:
            message = "the wildcard of this read-only role includes secrets (TEN-ACC-005), and pods/exec, for which "
            message += "get is enough before Kubernetes 1.35"
            remedy = "list the resources by name, or bind the ClusterRole view"
            yield WIDE_ROLE.failed("viewer-reads-secrets", at, message, remedy)
        else:
            message = "its users may read the values of all Secrets in the namespace; list and watch return them too"
            remedy = "remove secrets, or allow get on the ones that they need with resourceNames"
            yield WIDE_ROLE.failed(
                "reads-secrets", at, message, remedy, None if is_read_only else "note"
            )

    yield from _stronger_accounts(binding, role, scope)


def _stronger_accounts(binding: Object, role: Object, scope: Scope) -> Iterator[Finding]:
    """Reports a service account through which the users of a binding gain permissions.

    A pod may run as any service account of its namespace. An account is reported if it shares a binding with other
    users, and so has the permissions of a person, and that binding allows writes that this one does not.
    """
    rules = role.get("rules") or []
    namespace = binding["metadata"]["namespace"]
    index = next((number for number, rule in enumerate(rules) if _allowed(rule, _RUNS_PODS)), None)
    if index is None:
        return

    users = _users(binding["subjects"])
    for other in scope.by_name(RBAC, "RoleBinding", namespace).values():
        subjects = other.get("subjects") or []
        accounts = [subject for subject in subjects if _is_account_of(subject, namespace)]
        other_users = _users(subjects)
        gained = _gained_writes(rules, _role_of(other, scope))
        if not accounts or not other_users or not gained or users <= other_users:
            continue

        account = accounts[0]["name"]
        at = FieldPath(role, ("rules", index, "verbs"))
        message = (
            f"its users may run a pod as ServiceAccount {account}, and so get {other['roleRef']['name']}, "
            f"which may {gained[0].verb} {gained[0].what} (TEN-ESC-004)"
        )
        remedy = (
            f"move {account} to a namespace where they cannot create pods, "
            f"and name it there in RoleBinding {name_of(other)}"
        )
        yield WIDE_ROLE.failed(f"runs-as-stronger-account:{account}", at, message, remedy)


def _users(subjects: list[Object]) -> set[tuple[str, str]]:
    """Returns the kind and name of the users and groups among the subjects of a binding."""
    return {(each["kind"], each["name"]) for each in subjects if each["kind"] != "ServiceAccount"}


def _is_account_of(subject: Object, namespace: str) -> bool:
    return bool(
        subject["kind"] == "ServiceAccount" and subject.get("namespace", namespace) == namespace
    )


def _gained_writes(own_rules: list[Object], other_role: Object) -> list[Pair]:
    """Returns the sensitive writes that another role allows, and that the own rules do not."""
    sensitive = [
        *_pairs(_WRITE, "", "secrets"),
        *_pairs(_WRITE, RBAC, "rolebindings"),
        Pair("delete", "", "pods"),
    ]
    gained = []
    for rule in other_role.get("rules") or []:
        for pair in _allowed(rule, sensitive):
            if not any(_allowed(own, [pair]) for own in own_rules):
                gained.append(pair)
    return gained


@lint_rule(
    EMPTY_RULE,
    kinds=[("rbac.authorization.k8s.io", "Role"), ("rbac.authorization.k8s.io", "ClusterRole")],
)
def role_rules(role: Object, _: Scope) -> Iterator[Finding]:
    """Reports a resource that is misspelt, or is not in the API groups of its rule, so that it grants nothing."""
    rules = role.get("rules") or []
    for index, rule in enumerate(rules):
        # Another API group may have a resource of the same name, so only rules for built-in groups are judged.
        # Rules for the removed group `extensions` are kept on purpose.
        groups = set(rule.get("apiGroups") or ())
        if not groups or not groups <= GROUPS - {"extensions"}:
            continue

        for number, resource in enumerate(rule.get("resources") or []):
            name = resource.partition("/")[0]
            plural = _SINGULAR.get(name.lower(), name.lower())
            if plural not in _GROUP_OF:
                continue

            group = _GROUP_OF[plural]
            is_correct = name == plural and group in groups
            if is_correct or _grants_all(rules, rule["verbs"], group, plural):
                continue

            at = FieldPath(role, ("rules", index, "resources", number))
            message = f"none of the rule's API groups has the resource {name}"
            remedy = (
                f'if the permission is needed, name {plural} in a rule for the API group "{group}"'
            )
            yield EMPTY_RULE.failed(f"no-such-resource:{name}", at, message, remedy)


def _grants_all(rules: list[Object], verbs: list[str], group: str, resource: str) -> bool:
    """Whether the rules of a role together allow all the verbs on a resource."""
    for verb in verbs:
        pair = Pair(verb, group, resource)
        if not any(access_types.Rule.of(rule).matches(pair) for rule in rules):
            return False
    return True
