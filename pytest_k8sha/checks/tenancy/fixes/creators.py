"""Finds the programs that create pods, claims or Services in a namespace while they run.

Examples are an operator, a CI runner, a notebook hub and a workflow engine. No template shows what they will create, so
neither today's pods nor a copy of the cluster can show that Pod Security or a quota will admit it.

The controllers of Kubernetes are not among them, because they create pods from templates. Neither is a program that may
write every kind in every namespace, such as a deployment or backup tool: like a person, it applies what it is given.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import product
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy.fixes import pod_specs
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.objects import group_of, is_kubernetes_group, name_of
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.models.rbac.access_types import Pair, Rule
from pytest_k8sha.models.rbac.rbac_rules import RbacRules
from pytest_k8sha.models.rbac.rule_comparison import allows

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.discovery import Kind

PODS = "pods"
CLAIMS = "claims"
SERVICES = "Services"

_RESULTS = {
    ("", "pods"): (PODS,),
    ("batch", "jobs"): (PODS,),
    ("batch", "cronjobs"): (PODS,),
    ("apps", "deployments"): (PODS,),
    ("apps", "replicasets"): (PODS,),
    ("apps", "daemonsets"): (PODS,),
    ("", "replicationcontrollers"): (PODS,),
    ("apps", "statefulsets"): (PODS, CLAIMS),
    ("", "persistentvolumeclaims"): (CLAIMS,),
    ("", "services"): (SERVICES,),
}
"""What can come into being if a program creates an object, by the API group and resource of that object."""

_GROUPS_OF_ALL_ACCOUNTS = {"system:serviceaccounts", "system:authenticated"}


@dataclass(frozen=True)
class Creator:
    """A program that may create objects in a namespace."""

    reason: str
    """A statement that names the program, and says why it counts."""
    creates: Collection[str] = (PODS, CLAIMS, SERVICES)
    is_decisive: bool = True
    """Whether it rules out a patch. False if it has the permission, but nothing shows that it uses it here."""


def find(cluster: ConnectedCluster, namespace: str, objects: Collection[str]) -> Creator | None:
    """Returns the program that is most likely to create one of ``objects``, such as `PODS`, in a namespace."""
    creators = cluster.snapshot.derived(("creators", namespace), lambda: _read(cluster, namespace))
    matching = [creator for creator in creators if not set(objects).isdisjoint(creator.creates)]
    return max(matching, key=lambda creator: creator.is_decisive, default=None)


def _read(cluster: ConnectedCluster, namespace: str) -> list[Creator]:
    try:
        return [
            *_bound_in_namespace(cluster, namespace),
            *_bound_cluster_wide(cluster, namespace),
            *_owners(cluster, namespace),
        ]
    except K8shaError:
        reason = (
            f"it is unknown whether a workload creates pods or claims in namespace {namespace}, "
            "because roles, bindings or workloads cannot be listed"
        )
        return [Creator(reason)]


@dataclass(frozen=True)
class _Subject:
    """A service account, or all those of a namespace, with the rules that are bound to it in one scope."""

    namespace: str
    account: str
    """Empty for all accounts of the namespace."""
    rules: list[Rule]
    creates: list[str]

    def may(self, verb: str, group: str, resource: str) -> bool:
        return allows(self.rules, Pair(verb, group, resource))

    def workload(self, cluster: ConnectedCluster) -> str:
        """Returns a workload that has a token of the account, such as ``Deployment lab/hub``; empty if none has."""
        users = pod_specs.token_users(cluster, self.namespace, self.account)
        if users is None:
            return f"a workload of namespace {self.namespace}, whose pods cannot be listed,"
        if not users:
            return ""

        kind, _, name = users[0].partition(" ")
        return f"{kind} {self.namespace}/{name}"

    @property
    def permission(self) -> str:
        """The permission as a phrase, such as "may create pods and claims"."""
        objects = [name for name in self.creates if name != SERVICES] or self.creates
        return f"may create {' and '.join(objects)}"


def _subjects(cluster: ConnectedCluster, scope: str) -> list[_Subject]:
    """Returns the accounts that the bindings of a namespace, or of the cluster if ``scope`` is empty, let create
    something. The namespace is empty for a group of all accounts of the cluster."""
    subjects = []
    for name, bound_rules in RbacRules.of_cluster(cluster).bound_in(scope).items():
        match name.split(":"):
            case ["system", "serviceaccount", home, account]:
                pass
            case ["system", "serviceaccounts", home]:
                account = ""
            case _ if name in _GROUPS_OF_ALL_ACCOUNTS:
                home = account = ""
            case _:
                continue  # a person, or a component of Kubernetes

        rules = [Rule.of(rule) for rule in bound_rules]
        creates: list[str] = []
        for (group, resource), results in _RESULTS.items():
            if allows(rules, Pair("create", group, resource)):
                creates += [result for result in results if result not in creates]

        if creates:
            subjects.append(_Subject(home, account, rules, creates))
    return subjects


def _at_home(subject: _Subject, namespace: str) -> _Subject:
    """Narrows a group of all accounts to those of the namespace in question."""
    return subject if subject.namespace else replace(subject, namespace=namespace)


def _bound_in_namespace(cluster: ConnectedCluster, namespace: str) -> Iterator[Creator]:
    """Yields the programs, of any namespace, that were given the permission for exactly this namespace."""
    for bound in _subjects(cluster, namespace):
        subject = _at_home(bound, namespace)
        program = subject.workload(cluster)

        # An account that cannot deploy is not for a pipeline, but for a program that starts pods on demand. That may
        # run outside the cluster, or only during a job.
        if not program and subject.account and not subject.may("create", "apps", "deployments"):
            program = f"ServiceAccount {subject.namespace}/{subject.account}"

        if program:
            yield Creator(
                f"{program} {subject.permission} in namespace {namespace}", subject.creates
            )


def _bound_cluster_wide(cluster: ConnectedCluster, namespace: str) -> Iterator[Creator]:
    """Yields the programs that have the permission in every namespace, and may have a reason to use it in this one."""
    for bound in cluster.snapshot.derived("cluster-wide creators", lambda: _subjects(cluster, "")):
        subject = _at_home(bound, namespace)
        is_local = subject.namespace == namespace
        if not is_local and _applies_manifests(subject):
            continue

        kinds = _reconciled_kinds(cluster, subject)
        if not (is_local or kinds) and subject.namespace.startswith("kube-"):
            continue

        program = subject.workload(cluster)
        if not program:
            continue

        reason = f"{program} {subject.permission} in every namespace"
        if is_local:
            yield Creator(reason, subject.creates)
        elif kinds:
            yield from _operator(cluster, namespace, reason, subject, kinds)
        elif PODS in subject.creates:
            yield _without_custom_resources(cluster, namespace, reason, subject)


def _applies_manifests(subject: _Subject) -> bool:
    """Whether it may create or patch every kind, as deployment and backup tools do."""
    return subject.may("create", "*", "*") or subject.may("patch", "*", "*")


def _reconciled_kinds(cluster: ConnectedCluster, subject: _Subject) -> list[Kind]:
    """Returns the custom resources for which an operator may create objects, judging by its rules."""
    # A wildcard for the group says nothing about what a program is for.
    named_groups = {group for rule in subject.rules for group in rule.groups}

    writable = []
    owning = []
    for kind in cluster.client.discovery.preferred:
        if not (kind.namespaced and kind.group in named_groups and _is_custom(kind.group)):
            continue

        rules = [rule for rule in subject.rules if kind.group in rule.groups]
        if _may_update(rules, kind):
            writable.append(kind)
        if any(f"{kind.plural}/finalizers" in rule.resources for rule in rules):
            owning.append(kind)

    # An operator asks for the subresource `finalizers` of the kinds that own what it creates. Its other kinds, such as
    # a ServiceMonitor, are configuration.
    return owning or writable


def _may_update(rules: list[Rule], kind: Kind) -> bool:
    """Whether the rules allow updating the objects of a kind, or their status."""
    for verb, subresource in product(("update", "patch"), ("", "status")):
        if allows(rules, Pair(verb, kind.group, kind.plural, subresource)):
            return True
    return False


def _is_custom(group: str) -> bool:
    """Whether an API group is not one of Kubernetes itself. Gateway API is installed with a controller."""
    is_built_in = is_kubernetes_group(group)
    return not is_built_in or group == "gateway.networking.k8s.io"


def _operator(
    cluster: ConnectedCluster, namespace: str, reason: str, subject: _Subject, kinds: list[Kind]
) -> Iterator[Creator]:
    """Yields an operator if the namespace has one of its custom resources, or if that is unknown."""
    unread = []
    for kind in kinds:
        objects = _custom_resources(cluster, kind, namespace)
        if objects is None:
            unread.append(kind.qualified)
        elif objects:
            resource = f"{kind.kind} {namespace}/{name_of(objects[0])}"
            yield Creator(f"{reason}, and manages {resource}", subject.creates)
            return

    if unread:
        reason = f"{reason}, and its {unread[0]} cannot be listed"
        yield Creator(reason, subject.creates, is_decisive=False)


def _custom_resources(
    cluster: ConnectedCluster, kind: Kind, namespace: str
) -> list[dict[str, Any]] | None:
    """Returns the objects of a kind in a namespace; None if they cannot be listed."""

    def is_listable() -> bool:
        try:
            cluster.snapshot.current(kind.api_version, kind.kind)
        except K8shaError:
            return False
        return True

    # Remembering a refusal saves two requests for each further namespace.
    if not cluster.snapshot.derived(("listable", kind.qualified), is_listable):
        return None
    return cluster.snapshot.current(kind.api_version, kind.kind, namespace)


def _without_custom_resources(
    cluster: ConnectedCluster, namespace: str, reason: str, subject: _Subject
) -> Creator:
    """Returns a program such as a CI runner, whose only trace in a namespace is a pod or Job without an owner."""
    for api_version, kind, resource in (("v1", "Pod", "pods"), ("batch/v1", "Job", "jobs")):
        group, _, _ = api_version.rpartition("/")
        if not subject.may("create", group, resource):
            continue

        for obj in cluster.snapshot.current(api_version, kind, namespace):
            if not owner_of(obj):
                trace = f"{kind} {namespace}/{name_of(obj)}"
                return Creator(f"{reason}, and may have created {trace}", subject.creates)

    return Creator(reason, subject.creates, is_decisive=False)


def _owners(cluster: ConnectedCluster, namespace: str) -> Iterator[Creator]:
    """Yields the operators whose custom resources own pods, workloads or claims, wherever the operators run."""
    kinds = {"v1": ("Pod", "PersistentVolumeClaim")}
    for api_version, names in (*pod_specs.CONTROLLERS.items(), *kinds.items()):
        for kind in names:
            objects = cluster.snapshot.current(api_version, kind, namespace)
            owned = next((obj for obj in objects if _is_custom(group_of(owner_of(obj)))), None)
            if owned:
                yield _owner(owned, namespace)


def _owner(owned: Mapping[str, Any], namespace: str) -> Creator:
    owner = owner_of(owned)
    operator = f"the operator of {owner['kind']} {namespace}/{owner['name']}"
    if owned["kind"] == "PersistentVolumeClaim":
        return Creator(f"{operator} creates claims", (CLAIMS,))
    return Creator(f"{operator} creates pods")
