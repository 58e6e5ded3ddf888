"""Reads what shows whether a namespace is the platform's: the accounts of its workloads, and their roles."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.objects import Object, labels_of, name_of, value_at
from pytest_k8sha.models.rbac.rbac_rules import API_VERSION, FOR_USERS, subject_name
from pytest_k8sha.models.tenants.discovery import bound_personas
from pytest_k8sha.models.tenants.discovery.namespace_owners import (
    PROGRAM,
    Evidence,
    platform_namespaces,
)
from pytest_k8sha.models.workloads.namespaces import has_own_name

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

_OWN_VERBS = {"get", "list", "watch", "impersonate"}


def platform_of(cluster: ConnectedCluster, keys: Sequence[str] = ()) -> dict[str, str]:
    """Returns the `platform_namespaces` of a cluster. Only names and labels decide if the rest cannot be listed."""
    namespaces = cluster.snapshot.current("v1", "Namespace")
    bound = bound_personas.Bound()
    evidence = Evidence()
    with suppress(K8shaError):
        bindings = cluster.snapshot.current(API_VERSION, "RoleBinding")
        bound = bound_personas.subjects(bindings)
        evidence.self_labelled = {
            name for name in bound for roles in bound[name].values() if roles - FOR_USERS
        }
        bindings = [*bindings, *cluster.snapshot.current(API_VERSION, "ClusterRoleBinding")]
        evidence.add_on_share, evidence.own_namespaces = _read_evidence(
            cluster, map(name_of, namespaces), bindings
        )

    return platform_namespaces(namespaces, bound, keys, evidence)


def _read_evidence(
    cluster: ConnectedCluster, names: Iterable[str], bindings: Iterable[Object]
) -> tuple[dict[str, float], set[str]]:
    """Returns `Evidence.add_on_share` and `Evidence.own_namespaces`."""
    own_namespaces = {name for name in names if has_own_name(name)}
    read_only = _read_only_roles(cluster) if own_namespaces else set()
    add_on_accounts: set[tuple[str, ...]] = set()
    for binding in bindings:
        scope = binding["metadata"].get("namespace", "")
        role = binding["roleRef"]["name"]
        is_program_role = not scope and role not in {*FOR_USERS, "cluster-admin"}
        from_chart = any(key.startswith("app.kubernetes.io/") for key in labels_of(binding))
        for subject in binding.get("subjects") or ():
            # system:serviceaccount:NAMESPACE:NAME, or the group system:serviceaccounts:NAMESPACE.
            match subject_name(subject, scope).split(":"):
                case ["system", "serviceaccount" | "serviceaccounts", home, *account]:
                    if scope or role not in read_only:
                        own_namespaces.discard(home)
                    if is_program_role and (from_chart or PROGRAM.fullmatch(home)):
                        add_on_accounts.add((home, *account))

    shares = _shares_of_workloads(cluster, add_on_accounts)
    return shares, own_namespaces - shares.keys()


def _read_only_roles(cluster: ConnectedCluster) -> set[str]:
    names = set()
    for role in cluster.snapshot.current(API_VERSION, "ClusterRole"):
        if all(_is_read_only(rule) for rule in role.get("rules") or ()):
            names.add(name_of(role))
    return names


def _shares_of_workloads(
    cluster: ConnectedCluster, accounts: set[tuple[str, ...]]
) -> dict[str, float]:
    """Returns, for each namespace with workloads, the share of them that runs as one of the accounts."""
    workloads: dict[str, list[bool]] = defaultdict(list)
    for kind in ("Deployment", "StatefulSet", "DaemonSet"):
        for obj in cluster.snapshot.current("apps/v1", kind):
            home = obj["metadata"]["namespace"]
            name = value_at(obj, "spec.template.spec.serviceAccountName")
            workloads[home].append((home, name) in accounts)

    return {name: sum(flags) / len(flags) for name, flags in workloads.items()}


def _is_read_only(rule: Object) -> bool:
    """Whether `k8sha rbac` can print such a rule."""
    resources = rule.get("resources") or []
    is_core = {"", "*"} & {*(rule.get("apiGroups") or ())}
    reaches_pods = is_core and any("*" in name or "/" in name for name in resources)
    return resources == ["subjectaccessreviews"] or (
        {*rule["verbs"]} <= _OWN_VERBS and not reaches_pods
    )
