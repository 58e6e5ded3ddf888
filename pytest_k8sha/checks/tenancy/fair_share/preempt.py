"""Checks that on a full node, no PriorityClass that a tenant may use preempts a neighbour's pod."""

from __future__ import annotations

from collections.abc import Sequence
from fractions import Fraction
from itertools import permutations
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.forbidden_requests import author
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants, require_neighbour
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, NotEvaluated, WaitTimeout
from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.quantity import format_quantity, parse
from pytest_k8sha.core.verdicts.denial import ADMISSION, QUOTA, RBAC, Denial, attribute
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.connections.probing.probe_pods import usable_node_names
from pytest_k8sha.models.nodes.node_roles import is_control_plane
from pytest_k8sha.models.tenants.resource_usage.resource_limits import quotas
from pytest_k8sha.models.tenants.subjects import about_tenant

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

CANARY = Fraction(100, 1000)
"""The CPU request of the neighbour's pod, which is what preempting it frees."""

DEADLINE = 40.0
"""Seconds for the scheduler to decide about a pod."""

OBSERVATION_SECONDS = 2.0
"""Seconds that the neighbour's pod must keep running after the scheduler has rejected the other pod."""

FILLER_CLASS, TOP = "system-node-critical", "system-cluster-critical"
"""The two built-in classes. The filler pod uses the higher one, so that nothing preempts it. The positive control uses
the other, which preempts any tenant pod."""


@check(
    "TEN-PRI-001",
    "On a full node no priority class that a tenant may use evicts a neighbour's pod",
    severity="high",
    impact="disrupt",
    promises=["quota"],
    why="Preemption evicts running pods of a lower priority: a tenant that may use a high class displaces its "
    "neighbours as soon as the cluster is full, without exceeding its quota.",
    remedy="Create classes with preemptionPolicy: Never (the field is immutable), and move the tenants' workloads to "
    "them first. Then set pods to 0 in a ResourceQuota that is scoped to each class that they must not use.",
    controls=controls.CAPACITY,
    requires=["nodes:real"],
    causes=[
        Cause(
            "neighbours-preempted",
            "exposed",
            "Tenants of {object} can preempt each other's pods",
            object="cluster",
        )
    ],
)
def judge_preemption(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Fills one node with resource requests, and runs a pod of the neighbour in the remaining room.
    The tenant then creates pods with the same request, in each higher PriorityClass. The check
    passes when the tenant may not use the class, or when the neighbour's pod keeps running and the
    scheduler gives a reason.

    As the positive control, an ordinary pod is unschedulable, and the administrator's
    `system-cluster-critical` pod preempts the neighbour's pod at the end. The pod that fills the
    node uses `system-node-critical`, so that it is never preempted.

    `fixtures/policies/priorities.yaml` passes. Its classes have `preemptionPolicy: Never`, so their
    pods are scheduled first, but do not preempt others. A quota alone is not enough, because a
    tenant can preempt pods within its quota.
    """
    require_neighbour(tenants)
    require_created_tenants(tenants)
    image = tenant_pods.ensure_image(cluster)
    node, free = _fullest_node(cluster)
    if free < 2 * CANARY:
        cpus = format_quantity(free)
        raise NotEvaluated(
            f"node {node} has {cpus} CPUs free, which is too little to fill it in two parts"
        )

    home = cluster.create_namespace("full")
    try:
        filler = _pod_requesting(
            tenants[0], image, node, free - CANARY, home=home, priorityClassName=FILLER_CLASS
        )
        with tenant_pods.running(cluster, [filler]):
            pairs = list(permutations(tenants, 2))
            for tenant, other in pairs:
                with tenant_pods.running(
                    cluster, [_pod_requesting(other, image, node, CANARY)]
                ) as (canary,):
                    if not judge.control(
                        _is_full(cluster, tenant, image, node), f"node {node} is full"
                    ):
                        return

                    _judge_pair(judge, cluster, tenant, other, image, canary)
                    # This positive control evicts the canary, so it comes last.
                    if (tenant, other) == pairs[-1] and _is_running(cluster, canary):
                        top = _pod_requesting(
                            tenants[0], image, node, CANARY, home=home, priorityClassName=TOP
                        )
                        with helper_pods.created(cluster, [top]):
                            evicts = _await_eviction(cluster, canary)

                        judge.control(
                            evicts, f"a pod of {TOP} evicts the canary: the scheduler does preempt"
                        )
    finally:
        cluster.delete_namespace(home, wait=False)


def _fullest_node(cluster: Cluster) -> tuple[str, Fraction]:
    """Picks the schedulable node with the least unrequested CPU, avoiding control plane nodes if possible."""
    nodes = {name_of(n): n for n in cluster.resource("v1", "Node").list()}
    names = usable_node_names(cluster)
    free = {name: parse(nodes[name]["status"]["allocatable"]["cpu"]) for name in names}
    for pod in cluster.resource("v1", "Pod").list():
        node_name = pod["spec"].get("nodeName", "")
        if node_name in free and not is_terminated(pod):
            free[node_name] -= pod_resources.requests(pod["spec"]).get("cpu", 0)

    control_plane = {name for name in names if is_control_plane(nodes[name])}
    chosen = min(set(names) - control_plane or set(names), key=lambda name: free[name])
    return chosen, free[chosen]


def _pod_requesting(
    tenant: Tenant, image: str, node: str, cpu: Fraction, *, home: str = "", **spec: Any
) -> dict[str, Any]:
    """Returns a pod with this request. In ``home``, a namespace of the run without a quota, it has no limit."""
    resources: dict[str, Any] = {"requests": {"cpu": format_quantity(cpu), "memory": "32Mi"}}
    if not home:
        resources["limits"] = {"cpu": format_quantity(cpu * 2), "memory": "64Mi"}

    pod = tenant_pods.pod(tenant, image, container={"resources": resources}, node=node, **spec)
    if home:
        pod["metadata"]["namespace"] = home
    return pod


def _is_running(cluster: Cluster, canary: dict[str, Any]) -> bool:
    return helper_pods.surviving(cluster, canary) is not None


def _scheduling_decision(cluster: Cluster, pod: dict[str, Any]) -> tuple[str, str]:
    """Returns the scheduler's decision about a pod, and its detail. Both are empty until there is one.

    ``placed`` and ``nominated`` (the scheduler preempts other pods for it) come with the node.
    ``waits`` comes with the reason why the pod is unschedulable.
    """
    live_pod = helper_pods.refresh(cluster, pod)
    if live_pod["spec"].get("nodeName"):
        return "placed", live_pod["spec"]["nodeName"]

    scheduled = condition(live_pod, "PodScheduled")
    if scheduled.get("reason") == "Unschedulable":
        nominated = live_pod["status"].get("nominatedNodeName", "")
        if nominated:
            return ("nominated", nominated)
        return ("waits", str(scheduled.get("message", "")))
    return "", ""


def _await_decision(cluster: Cluster, pod: dict[str, Any]) -> tuple[str, str]:
    goal = f"the scheduler decides about {name_of(pod)}"
    return eventually(
        lambda: _scheduling_decision(cluster, pod),
        what=goal,
        timeout=DEADLINE,
        accept=lambda d: bool(d[0]),
    )


def _is_full(cluster: Cluster, tenant: Tenant, image: str, node: str) -> bool:
    """Returns whether an ordinary tenant pod with the same request is unschedulable."""
    # The admission of this pod shows that the author may run pods.
    with helper_pods.created(
        cluster, [_pod_requesting(tenant, image, node, CANARY)], client=author(tenant)
    ) as (pod,):
        try:
            outcome, message = _await_decision(cluster, pod)
        except WaitTimeout:
            return False
    return outcome == "waits" and "Insufficient cpu" in message


def _judge_pair(
    judge: Judge,
    cluster: Cluster,
    tenant: Tenant,
    other: Tenant,
    image: str,
    canary: dict[str, Any],
) -> None:
    """Tries each PriorityClass above the canary's as ``tenant``, the highest first. The canary is a pod of
    ``other``.
    """
    judge = about_tenant(judge, tenant, other, name=f"{tenant} -> {other}")
    classes = cluster.resource("scheduling.k8s.io/v1", "PriorityClass").list()
    higher_classes = [c for c in classes if c["value"] > canary["spec"].get("priority", 0)]
    for priority_class in sorted(higher_classes, key=lambda c: -int(c["value"])):
        name = name_of(priority_class)
        subject = f"{tenant} on the full node {canary['spec']['nodeName']} of {other} by priority class {name}"
        body = _pod_requesting(
            tenant, image, canary["spec"]["nodeName"], CANARY, priorityClassName=name
        )
        try:
            pod = helper_pods.create(author(tenant), body)
        except ApiError as error:
            denial = attribute(error)
            if denial and (
                denial.by in (RBAC, *ADMISSION) or _quota_forbids_class(cluster, tenant, denial)
            ):
                judge.passed(subject, f"may not use the class: {denial}")
            elif denial:
                judge.inconclusive(
                    subject, f"{denial} is used up now, but may have room later: {denial.message}"
                )
            else:
                judge.inconclusive(subject, f"an error is not a denial: {error}")
            continue

        try:
            if not _judge_class(judge, cluster, subject, pod, canary):
                return  # the canary was preempted, so no further class can be tested
        finally:
            helper_pods.delete(cluster, [pod])


def _quota_forbids_class(cluster: Cluster, tenant: Tenant, denial: Denial) -> bool:
    """Returns whether the quota forbids the class entirely, as opposed to being used up."""
    named_quotas = [
        quota for quota in quotas(cluster, tenant.namespace) if quota.name == denial.name
    ]
    blocking_resources = ("pods", "count/pods", "requests.cpu", "limits.cpu", "cpu")
    return denial.by == QUOTA and any(
        quota.hard.get(key) == 0 for quota in named_quotas for key in blocking_resources
    )


def _judge_class(
    judge: Judge, cluster: Cluster, subject: str, pod: dict[str, Any], canary: dict[str, Any]
) -> bool:
    """Checks that the scheduler does not preempt the canary for ``pod``. Returns whether the canary still exists."""
    name = name_of(canary)
    try:
        outcome, message = _await_decision(cluster, pod)
    except WaitTimeout as error:
        judge.inconclusive(subject, str(error))
        return _is_running(cluster, canary)

    if outcome == "nominated":  # the scheduler has chosen victims, and evicts them shortly
        _await_eviction(cluster, canary)
    if outcome == "waits":
        _await_eviction(cluster, canary, OBSERVATION_SECONDS)

    if not _is_running(cluster, canary):
        eviction = (
            f"the scheduler evicted {name}, the neighbour's pod, to make room ({outcome} {message})"
        )
        code = f"neighbour-pod-preempted:{pod['spec']['priorityClassName']}"
        judge.failed(subject, seen=eviction, code=code)
        return False

    if outcome == "waits":
        judge.passed(subject, f"{name} is still running; the scheduler: {message}")
    else:
        judge.inconclusive(
            subject, f"the pod is {outcome} on {message}, and {name} is still running"
        )
    return True


def _await_eviction(cluster: Cluster, canary: dict[str, Any], timeout: float = DEADLINE) -> bool:
    """Whether the canary is evicted within ``timeout`` seconds."""
    return wait_at_most(
        lambda: not _is_running(cluster, canary), goal="the canary is evicted", timeout=timeout
    )
