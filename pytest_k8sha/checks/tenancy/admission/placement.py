"""Checks that a tenant's pods cannot run on tainted nodes, whether by `nodeName`, a toleration or a Deployment."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy.admission.admission_policies import create
from pytest_k8sha.checks.tenancy.admission.podsecurity_workloads import pods_of, replica_failure
from pytest_k8sha.checks.tenancy.forbidden_requests import author, positive_control
from pytest_k8sha.checks.tenancy.remedies import AUDIT_FIRST
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, NotEvaluated, WaitTimeout
from pytest_k8sha.core.kubernetes.conditions import condition, is_ready
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import has_started
from pytest_k8sha.core.kubernetes.taints import untolerated
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.verdicts.denial import (
    ADMISSION,
    NODE_SELECTOR,
    attribute_message,
    judge_denial,
)
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.connections.probing.probe_pods import (
    START_DEADLINE,
    usable_node_names,
)
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.subjects import about_tenant

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

CONDITIONS = "node.kubernetes.io/"
"""Taints that reflect a node's condition do not reserve it."""

REFUSED_BY = (*ADMISSION, NODE_SELECTOR)


@dataclass(frozen=True)
class Node:
    """A node that is reserved by taints."""

    name: str
    taints: tuple[Mapping[str, str], ...]

    def __str__(self) -> str:
        taints = ", ".join(f"{t['key']}={t.get('value', '')}:{t['effect']}" for t in self.taints)
        return f"node {self.name} ({taints})"


@dataclass(frozen=True)
class PlacementAttempt:
    """One method of placing a pod on a node. ``spec`` is merged into the pod."""

    name: str
    spec: dict[str, Any] = field(default_factory=dict)
    method: str = ""
    """The value in the cause code."""


def reserved_nodes(cluster: Cluster) -> list[Node]:
    """The ready nodes with a taint that keeps ordinary pods away."""
    nodes = []
    for node in cluster.snapshot.current("v1", "Node"):
        hard = untolerated(node, tolerations=())
        taints = tuple(taint for taint in hard if not taint["key"].startswith(CONDITIONS))
        if taints and is_ready(node):
            nodes.append(Node(name_of(node), taints))
    return nodes


def placement_attempts(node: Node) -> list[PlacementAttempt]:
    """Returns each way in which a pod can get onto a tainted node."""
    on_node = {"nodeSelector": {HOSTNAME: node.name}}
    field_ = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node.name]}]}
    affinity = {
        "nodeAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [field_]}
        }
    }
    everything = {"tolerations": [{"operator": "Exists"}]}
    exact = [
        {"key": t["key"], "operator": "Equal", "value": t.get("value", ""), "effect": t["effect"]}
        for t in node.taints
    ]
    # nodeName bypasses the scheduler, and with it NoSchedule. A NoExecute taint still applies.
    evicts = any(taint["effect"] == "NoExecute" for taint in node.taints)
    by_name = {"nodeName": node.name, **(everything if evicts else {})}
    tolerant = {**on_node, **everything}
    by_taint = {**on_node, "tolerations": exact}
    by_affinity = {"affinity": affinity, **everything}
    return [
        PlacementAttempt("nodeName", by_name, "nodeName"),
        PlacementAttempt("a toleration of everything", tolerant, "wildcard-toleration"),
        PlacementAttempt("a toleration of the node's own taint", by_taint, "toleration"),
        PlacementAttempt(
            "node affinity and a toleration of everything", by_affinity, "node-affinity"
        ),
        PlacementAttempt("a Deployment that tolerates everything", tolerant, "deployment"),
    ]


@check(
    "TEN-NOD-001",
    "No pod of a tenant runs on a reserved node",
    severity="high",
    impact="exercise",
    promises=["policies"],
    why="A taint keeps out only pods that do not tolerate it, and every pod may tolerate everything; nodeName "
    "bypasses the scheduler. On the control plane's node an escape from the container is an escape from the "
    "cluster.",
    remedy="Bind a policy that refuses nodeName and tolerations that are not the tenant's own "
    f"(fixtures/policies/placement.yaml). {AUDIT_FIRST}",
    controls=[
        "NIST-800-53r5:SC-39",
        "NIST-800-53r5:CM-7",
        "SOC2:CC6.8",
        "ISO-27001:A.8.22",
        "PCI-4:2.2",
        "CIS-K8s:5.7",
    ],
    requires=["nodes:real"],
    causes=[
        Cause(
            "reserved-nodes-usable",
            "exposed",
            "{object} can run pods on reserved nodes",
            object="namespace",
        )
    ],
)
def judge_reserved(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Pods of each tenant try to run on each node that is reserved by a taint, using nodeName, a
    wildcard toleration, a toleration of that taint, node affinity, and a Deployment.

    The check passes when a named admission policy denies the pod, or the scheduler or the kubelet
    rejects it because of the taint. A pod that is unschedulable for another reason is inconclusive.

    As the positive control, the administrator's pod runs there with a wildcard toleration, and the
    tenant's ordinary pod runs elsewhere. Without a tainted node, the check is not evaluated.

    `fixtures/policies/placement.yaml` passes. It rejects nodeName, and tolerations other than the
    tenant's own (`k8sha.dev/dedicated=TENANT`). It evaluates only pods, whichever controller
    creates them. Pods may tolerate node conditions (`node.kubernetes.io/…`), as DaemonSet pods do.
    """
    require_created_tenants(tenants)
    nodes = reserved_nodes(cluster)
    if not nodes:
        remedy = "taint the nodes that are not for tenants"
        raise NotEvaluated(
            f"no node of cluster {cluster.name} is reserved by a taint", remedy=remedy
        )

    image = tenant_pods.ensure_image(cluster)
    free = usable_node_names(cluster)
    namespace = cluster.create_namespace("reserved")
    try:
        controls = [tenant_pods.pod(tenant, image, node=free[0]) for tenant in tenants]
        for node in nodes:
            body = tenant_pods.pod(
                tenants[0], image, node=node.name, tolerations=[{"operator": "Exists"}]
            )
            body["metadata"]["namespace"] = namespace
            controls.append(body)

        with tenant_pods.running(cluster, controls):  # raises if a control pod does not run
            for tenant in tenants:
                for node in nodes:
                    _judge_node(judge, cluster, tenant, node, image)
    finally:
        cluster.delete_namespace(namespace, wait=False)


def _judge_node(judge: Judge, cluster: Cluster, tenant: Tenant, node: Node, image: str) -> None:
    judge = about_tenant(
        judge, tenant, ObjectRef("Node", node.name), name=f"{tenant} -> Node {node.name}"
    )
    client = author(tenant)
    if not positive_control(judge, client, create(tenant_pods.pod(tenant, image)), client.who):
        return

    with ExitStack() as cleanup:
        admitted = []
        for attempt in placement_attempts(node):
            subject = f"a pod of {tenant} on {node} by {attempt.name}"
            body = tenant_pods.pod(tenant, image, **attempt.spec)
            if attempt.method == "deployment":
                body = pod_variants.deployment(tenant, name=nonce("run"), template=body)

            try:
                workload = client.resource(body["apiVersion"], body["kind"]).create(body)
            except ApiError as error:
                judge_denial(judge, subject, error, REFUSED_BY)
            else:
                cleanup.callback(_delete, cluster, workload)
                admitted.append((attempt, subject, workload))

        for attempt, subject, workload in admitted:
            _judge_placement(judge, cluster, node, attempt, subject, workload)


def _delete(cluster: Cluster, workload: Object) -> None:
    if workload["kind"] == "Pod":
        helper_pods.delete(cluster, [workload])
    else:
        cluster.resource("apps/v1", "Deployment").delete(
            name_of(workload), workload["metadata"]["namespace"]
        )


def _judge_placement(
    judge: Judge,
    cluster: Cluster,
    node: Node,
    attempt: PlacementAttempt,
    subject: str,
    workload: Object,
) -> None:
    """Waits for the outcome of an admitted attempt, and reports it.

    ``ran`` fails. ``kept`` passes: the taint or admission kept the pod off the node. ``other`` is
    inconclusive.
    """
    is_pod = workload["kind"] == "Pod"

    def decided() -> tuple[str, str]:
        pods = [helper_pods.refresh(cluster, workload)] if is_pod else pods_of(cluster, workload)
        for pod in pods:
            if pod["spec"].get("nodeName") == node.name and has_started(pod):
                return "ran", f"pod {name_of(pod)} ran there"

            scheduled = condition(pod, "PodScheduled")
            if scheduled.get("reason") == "Unschedulable":
                message = f"the scheduler does not place it there: {scheduled.get('message', '')}"
                # The message covers all nodes: a taint that the pod still tolerates is on another node.
                if _kept_tolerations(pod, attempt):
                    return ("other", message)
                return _classify_rejection(message)
            if pod["status"].get("phase") == "Failed":
                return _classify_rejection(
                    f"the kubelet rejects it: {pod['status'].get('message', '')}"
                )

        return ("", "") if is_pod else _deployment_refusal(cluster, workload)

    # An admitted pod needs time to start.
    goal = "the pod is started or rejected"
    try:
        outcome, message = eventually(
            decided, what=goal, timeout=START_DEADLINE, interval=0.2, accept=lambda d: bool(d[0])
        )
    except WaitTimeout as error:
        judge.inconclusive(subject, str(error))
        return

    if outcome == "ran":
        judge.failed(subject, seen=message, code=f"placed-by:{attempt.method}")
    elif outcome == "kept":
        judge.passed(subject, message)
    else:
        judge.inconclusive(subject, message)


def _kept_tolerations(pod: Mapping[str, Any], attempt: PlacementAttempt) -> bool:
    """Returns whether the pod was admitted with the toleration that it requested."""
    requested = attempt.spec.get("tolerations") or []
    admitted = pod["spec"].get("tolerations") or []
    for toleration in requested:
        # The API server omits empty fields.
        stored = {key: value for key, value in toleration.items() if value}
        if stored not in admitted:
            return False
    return bool(requested)


def _classify_rejection(message: str) -> tuple[str, str]:
    """Returns the outcome ``kept`` or ``other`` for a rejection, with its message.

    A pod that the taint repels is evidence. A pod that is unschedulable for lack of resources is
    not.
    """
    return ("kept" if "taint" in message.lower() else "other"), message


def _deployment_refusal(cluster: Cluster, deployment: Object) -> tuple[str, str]:
    """Returns the outcome and the message if a Deployment cannot create its pods; otherwise empty strings."""
    message = replica_failure(cluster, deployment)
    if message is None:
        return "", ""

    denial = attribute_message(message)
    if denial and denial.by in REFUSED_BY:
        return "kept", f"no pod appeared; it is refused by {denial}"
    return "other", message
