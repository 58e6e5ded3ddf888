"""Checks the vclusters on a host: their confinement, and the redundancy of their control planes. Read-only."""

from __future__ import annotations

import base64
from collections.abc import Iterator
from datetime import timedelta
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.controls import NETWORK_SEGMENTATION
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import SystemAbsent
from pytest_k8sha.core.kubernetes.timestamps import parse_timestamp
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.extension import ApiError, Cause, ObjectRef, check, labels_of, name_of, value_at
from pytest_k8sha.lint.engine.finding import source_of
from pytest_k8sha.models.network.endpoints import Namespace
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.systems.vcluster.host_network import MANAGED_BY, Gap, HostNetwork
from pytest_k8sha.systems.vcluster.values import host_access, switched_on

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

CONFIG_SECRET = "vc-config-{}"  # noqa: S105 - the name of a Secret
_ENFORCING = {"baseline", "restricted"}
_STARTUP = timedelta(minutes=5)


def _vclusters(cluster: ConnectedCluster) -> list[tuple[str, str]]:
    """Returns the namespace and name of each vcluster, from the list of Services that other checks read too."""
    vclusters = [
        (service["metadata"]["namespace"], name_of(service))
        for service in cluster.snapshot.current("v1", "Service")
        if {"app": "vcluster", "release": name_of(service)}.items() <= labels_of(service).items()
        and MANAGED_BY not in labels_of(service)
    ]
    if not vclusters:
        raise SystemAbsent("there is no vcluster")
    return vclusters


def _ref(namespace: str, name: str) -> ObjectRef:
    return ObjectRef("vcluster", name, namespace, api_version="")


def _report(judge: Judge, subject: ObjectRef, gaps: list[Gap]) -> None:
    for gap in gaps:
        judge.failed(
            subject, seen=gap.message, remedy=gap.remedy, code=gap.code, namespace=subject.namespace
        )
    if not gaps:
        judge.passed(subject, "no problems found")


def _network_gaps(
    judge: Judge, cluster: ConnectedCluster, namespace: Object, name: str, *, blocked: bool
) -> list[Gap]:
    """Returns the needed connections that the host's NetworkPolicies block if ``blocked``, or else those that they
    leave open.

    Policies of other kinds can change the result, so with them a gap is reported as inconclusive, and not
    returned.
    """
    host_namespace = Namespace.of(namespace)
    rules = Rules.of(cluster, host_namespace.name)
    network = HostNetwork(
        name, host_namespace, {"app": "vcluster", "release": name}, rules.policies
    )
    gaps = list(network.blocked() if blocked else network.open())
    if gaps and (rules.admin or rules.notes([host_namespace])):
        reason = f"by its NetworkPolicies, {gaps[0].message}; policies of other kinds apply too, and were not evaluated"
        judge.inconclusive(_ref(host_namespace.name, name), reason)
        return []
    return gaps


@check(
    "TEN-VCL-001",
    "Every vcluster is confined on its host",
    severity="high",
    impact="observe",
    why="By default, the administrator of a vcluster can run a privileged pod on the host's nodes, reach every pod of "
    "the host, and use all of its capacity.",
    remedy="Set policies.podSecurityStandard, policies.resourceQuota and policies.networkPolicy in vcluster.yaml.",
    controls=NETWORK_SEGMENTATION,
    causes=[
        Cause("vcluster-not-confined", "exposed", "{object} {is|are} not confined on the host")
    ],
    reads=["secrets"],
)
def check_confinement(judge: Judge, cluster: ConnectedCluster) -> None:
    """The check fails if a vcluster has no Pod Security level, no quota, or no NetworkPolicy that
    isolates its pods. It also fails if its values let the guest create PersistentVolumes,
    StorageClasses, PriorityClasses or NetworkPolicies on the host, change its nodes, or resolve its
    Services.

    vcluster has no API group, so it is recognized in the list of Services. The values are read from
    the Secret `vc-config-NAME`.

    The result is inconclusive if the values cannot be read, as before vcluster 0.20, or if the
    NetworkPolicies leave a gap that network policies of other kinds may close. A vcluster with
    private nodes is skipped.
    """
    for namespace, name in _vclusters(cluster):
        subject = _ref(namespace, name)
        try:
            secret = cluster.resource("v1", "Secret").get(CONFIG_SECRET.format(name), namespace)
        except ApiError as error:
            judge.inconclusive(
                subject,
                f"its values cannot be read; releases before 0.20 do not store them: {error}",
            )
            continue

        text = base64.b64decode((secret.get("data") or {}).get("config.yaml", "")).decode(
            errors="replace"
        )
        documents, errors = tree.parse(text)
        if errors or not documents:
            judge.inconclusive(
                subject, f"Secret {name_of(secret)} has no valid YAML under config.yaml"
            )
        elif switched_on(documents[0].root, "privateNodes.enabled"):
            judge.skipped(subject, "its pods run on its own nodes")
        else:
            _report(
                judge, subject, list(_open_gaps(judge, cluster, namespace, name, documents[0].root))
            )


def _open_gaps(
    judge: Judge, cluster: ConnectedCluster, namespace: str, name: str, values: tree.Node
) -> Iterator[Gap]:
    """Yields the ways in which a vcluster is not confined: Pod Security, quota, its values, and the network."""
    host_namespace = cluster.resource("v1", "Namespace").get(namespace)
    levels = {
        values.text("policies", "podSecurityStandard"),
        labels_of(host_namespace).get("pod-security.kubernetes.io/enforce"),
    }
    if not levels & _ENFORCING:
        message = (
            "neither its values nor its namespace enforce a Pod Security level for the guest's pods"
        )
        remedy = "once the guest's pods comply with it, set policies.podSecurityStandard: baseline"
        yield Gap("no-pod-security", message, remedy)

    # A quota with the label MANAGED_BY comes from the guest, so it does not count.
    quotas = cluster.snapshot.current("v1", "ResourceQuota", namespace)
    if not any(
        value_at(quota, "spec.hard") and MANAGED_BY not in labels_of(quota) for quota in quotas
    ):
        remedy = "set policies.resourceQuota.enabled: true, with a quota above the current usage"
        yield Gap("no-quota", "its namespace has no ResourceQuota", remedy)

    for mistake in host_access(values):
        field = source_of(mistake).find(values).field
        yield Gap(mistake.code, f"{field}: {mistake.seen}", mistake.remedy)

    yield from _network_gaps(judge, cluster, host_namespace, name, blocked=False)


@check(
    "AVL-VCL-001",
    "The control plane of every vcluster is redundant, and no NetworkPolicy blocks it",
    severity="high",
    impact="observe",
    why="While the control plane is down, the guest has no API, and none of its pods is created or replaced.",
    remedy="Run several replicas of the control plane, on an etcd of three members with persistent volumes.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "vcluster-not-redundant",
            "maintenance",
            "{object} {has|have} no redundant control plane",
        ),
        Cause(
            "vcluster-blocked",
            "broken",
            "{object} {is|are} blocked by NetworkPolicies of the host",
            code="host-api-blocked",
        ),
        Cause("vcluster-blocked", code="guest-api-blocked"),
        Cause("vcluster-blocked", code="guest-dns-blocked"),
    ],
)
def check_control_plane(judge: Judge, cluster: ConnectedCluster) -> None:
    """The check fails for a vcluster if:

    - its control plane has one replica;
    - its etcd has fewer than three members, or keeps its data in an `emptyDir`;
    - the host's NetworkPolicies block the host's API, the guest's API or the guest's DNS;
    - its control plane or etcd is older than five minutes, and has too few ready replicas to lose
      one.

    A blocked connection is inconclusive if network policies of other kinds apply too. A paused
    vcluster is skipped.
    """
    for namespace, name in _vclusters(cluster):
        subject = _ref(namespace, name)
        workloads = {
            labels_of(workload).get("app"): workload
            for kind in ("Deployment", "StatefulSet")
            for workload in cluster.snapshot.current("apps/v1", kind, namespace)
            if labels_of(workload).get("release") == name
        }
        if "vcluster" not in workloads:
            judge.inconclusive(
                subject, "its Service exists, but no StatefulSet or Deployment has its labels"
            )
        elif workloads["vcluster"]["spec"].get("replicas") == 0:
            judge.skipped(subject, "it is paused")
        else:
            gaps = list(_redundancy_gaps(workloads["vcluster"], workloads.get("vcluster-etcd")))
            gaps += _readiness_gaps(
                judge, subject, workloads["vcluster"], workloads.get("vcluster-etcd")
            )
            host_namespace = cluster.resource("v1", "Namespace").get(namespace)
            _report(
                judge,
                subject,
                gaps + _network_gaps(judge, cluster, host_namespace, name, blocked=True),
            )


def _readiness_gaps(
    judge: Judge, subject: ObjectRef, control_plane: Object, etcd: Object | None
) -> Iterator[Gap]:
    """Yields a gap for a workload that has enough replicas, but too few ready ones to lose another."""
    # The last item is the number of ready replicas that can lose one. For etcd, that is its quorum plus one.
    parts = [("control plane", "replicas-not-ready", control_plane, 2)]
    if etcd:
        parts.append(("etcd", "etcd-not-ready", etcd, etcd["spec"]["replicas"] // 2 + 2))

    for part, code, workload, needed in parts:
        ready = value_at(workload, "status.readyReplicas") or 0
        replicas = workload["spec"]["replicas"]
        if not ready < needed <= replicas:
            continue

        created = parse_timestamp(workload["metadata"]["creationTimestamp"])
        if clock.wall() - created < _STARTUP:
            judge.skipped(
                f"the readiness of {subject}", f"its {part} is still starting", about=subject
            )
        else:
            remedy = f"read the events and logs of the pods of {name_of(workload)}"
            yield Gap(code, f"its {part} has {ready} of {replicas} replicas ready", remedy)


def _redundancy_gaps(control_plane: Object, etcd: Object | None) -> Iterator[Gap]:
    """Yields the gaps in the specs: too few replicas, and etcd's data in an emptyDir."""
    if control_plane["spec"]["replicas"] < 2:
        remedy = "set controlPlane.statefulSet.highAvailability.replicas: 3"
        if not etcd:
            remedy += (
                ", after you have moved its data to etcd or an external database if it uses SQLite"
            )
        yield Gap("one-replica", "its control plane has 1 replica", remedy)

    if etcd and etcd["spec"]["replicas"] < 3:
        remedy = "restore a snapshot into a new vcluster whose etcd has 3 replicas; scaling does not add members"
        yield Gap(
            "few-etcd-members",
            f"its etcd has {etcd['spec']['replicas']} of the 3 members for a quorum",
            remedy,
        )

    volumes = value_at(etcd, "spec.template.spec.volumes") or []
    if any(volume["name"] == "data" and "emptyDir" in volume for volume in volumes):
        remedy = "restore a snapshot into a new vcluster whose etcd has persistence.volumeClaim.enabled: true"
        yield Gap("data-not-on-claim", "its etcd keeps the data in an emptyDir", remedy)


CHECKS = [check_confinement, check_control_plane]
