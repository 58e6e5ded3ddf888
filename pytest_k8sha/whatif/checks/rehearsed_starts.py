"""Checks of what the next pods need: a place in the cluster, and the services that a start depends on."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import chain, zip_longest
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.restarts.anti_affinity import REPELLED
from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.nodes.node_autoscalers import NodeAutoscalers
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.whatif.future_pods import prediction, trial
from pytest_k8sha.whatif.future_pods.verdicts import Verdicts
from pytest_k8sha.whatif.outages import autoscalers, cluster_services
from pytest_k8sha.whatif.outages.model import Outage, Running, running
from pytest_k8sha.whatif.outages.registries import Registries
from pytest_k8sha.whatif.unread_resources import NEW_PODS, WORKLOADS, withhold_passes

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.whatif.sweep import Sweep


_FOR_FUTURE_PODS = ("cronjobs.batch", "horizontalpodautoscalers.autoscaling", *NEW_PODS)
_FOR_OUTAGES = (
    *WORKLOADS,
    "services",
    "ingresses.networking.k8s.io",
    "mutatingwebhookconfigurations.admissionregistration.k8s.io",
    "validatingwebhookconfigurations.admissionregistration.k8s.io",
)


@check(
    "AVL-WIF-006",
    "The pods that a schedule or an autoscaler will create are admitted and scheduled",
    severity="high",
    impact="observe",
    why="A pod that does not exist yet shows no symptom until the backup is due or the load rises.",
    remedy="Each finding names what keeps the pod from starting.",
    controls=REDUNDANCY,
    causes=[
        Cause("next-pod-unschedulable", "broken", "{object} cannot run: new pods stay Pending"),
        Cause(REPELLED, code=REPELLED),
        Cause(
            "next-pod-rejected",
            "broken",
            "{object} cannot run: new pods are rejected or lack an object",
            code="next-pod-rejected",
        ),
        Cause("cannot-scale-up", "loss", "{object} cannot add a pod", code="cannot-scale-up"),
        Cause(
            "job-preempts-workloads",
            "maintenance",
            "The next run of {object} preempts the pods of other workloads",
            code="preempts-workloads",
        ),
    ],
    on_copy="rehearsal",
    tags=["new-pod-rehearsal"],
)
def judge_future_pods(judge: Judge, sweep: Sweep, namespaces: Sequence[str]) -> None:
    """Starts one pod on the copy for each CronJob, for each workload that an autoscaler has scaled
    to 0, and for each workload below the maximum of its HorizontalPodAutoscaler. For a DaemonSet,
    the ResourceQuotas must admit one more pod. Each pod is judged as the only new one, after the
    running Jobs have ended. A claim that is not bound is assumed to get its volume.

    A CronJob also fails if it preempts a pod whose priority is not negative, with as many pods as
    its `parallelism` and the quotas allow, up to 100. For the pod of an
    autoscaler, the result only names the victims.

    These are skipped: suspended CronJobs, the pods of other schedulers, a Pending pod for which a
    node autoscaler may add a node, and a rejected pod that a webhook may change, unless an earlier
    pod shows the result.

    Jobs that run at the same time, and scaling up to `maxReplicas`, are not rehearsed.
    """
    is_complete = _was_read(sweep, _FOR_FUTURE_PODS)
    predictions = list(prediction.predict(sweep.source, namespaces))
    judge.measure("future pods", len(predictions), "pods")
    if is_complete:
        require(predictions, "CronJob or workload that an autoscaler can scale up")

    judge.add(item for item in predictions if isinstance(item, Finding))
    pods = [item for item in predictions if isinstance(item, prediction.FuturePod)]
    if pods:
        with sweep.trial() as (placement, admission):
            starts = trial.start(pods, placement, admission)
        judge.add(map(Verdicts(sweep.source).of, starts))

    withhold_passes(judge, sweep.source.snapshot, _FOR_FUTURE_PODS)


@check(
    "AVL-WIF-007",
    "Recovery has no avoidable dependency on a registry or a node autoscaler",
    severity="high",
    impact="observe",
    why="Running pods need neither a registry nor new nodes, so a fault in these shows only when pods must come back.",
    remedy="Each finding names the dependency, and how to remove it.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "restart-needs-registry",
            "loss",
            "{object} {has|have} containers that cannot restart while their registry is down",
            object="cluster",
            remedy="Set imagePullPolicy: IfNotPresent for the containers that the findings name, unless an admission "
            "policy requires Always. If you overwrite their tags, first pin the images by digest.",
        ),
        Cause(
            "registry-needs-itself",
            "loss",
            "A registry needs {object}, whose image it holds itself",
            code="registry-needs-itself",
            cluster_wide=True,
        ),
        Cause(
            "autoscaler-needs-its-nodes",
            "loss",
            "{object} cannot add nodes once the autoscaled nodes are lost",
            code="autoscaler-needs-its-nodes",
            cluster_wide=True,
        ),
        Cause(
            "new-nodes-do-not-join",
            "broken",
            "The new nodes of {object} do not join the cluster",
            code="new-nodes-do-not-join",
            cluster_wide=True,
        ),
    ],
    reads=["leases.coordination.k8s.io"],
    on_copy="rehearsal",
    tags=["assumed-by-rehearsals", "recovery-dependencies"],
)
def judge_outages(judge: Judge, cluster: Cluster, sweep: Sweep, namespaces: Sequence[str]) -> None:
    """Says what keeps running and what cannot come back without each registry, each webhook for
    pods, the node autoscaler, the cluster DNS and the control plane. The effects follow from the
    objects, and for the autoscaler from the rehearsed losses. The check fails only in these cases:

    - An entry point, a database or the backend of a route has a container with
      `imagePullPolicy: Always`, although a version, a commit or a digest pins its image. This is
      not reported where the pods show that admission sets the policy, as AlwaysPullImages does.
    - A registry behind a Service or route of the cluster holds its own image, or that of a
      workload that it calls in its namespace. Mirrors in the settings of nodes cannot be read.
    - Karpenter, or the cluster DNS that it uses, can run only on Karpenter's nodes.
    - New nodes do not join. A NodePool of Karpenter says so, or its NodeClaims have not launched
      for 3 minutes or registered for 10, and no later one has. For Cluster Autoscaler, its status
      counts nodes as `longUnregistered`; a snapshot lacks that status.

    If the admission plugin AlwaysPullImages separates your tenants, keep it, and mirror the
    registry.
    """
    source = sweep.source
    workloads = running(source.inventory, namespaces)
    if _was_read(sweep, _FOR_OUTAGES):
        require(workloads, "workload with a ready pod")

    calls = declared_map(cluster.snapshot, namespaces)
    by_kind = [
        Registries(source.inventory, calls, namespaces).outages(workloads),
        cluster_services.webhooks(source, workloads),
        list(_autoscaler_outages(cluster, sweep, workloads, namespaces)),
        [cluster_services.dns(workloads, calls)],
        [cluster_services.control_plane(source, workloads, _leases(judge, cluster))],
    ]
    # The kinds take turns, so that many registries do not fill a short answer.
    outages = list(filter(None, chain.from_iterable(zip_longest(*by_kind))))
    rows = [{"without": o.dependency, "effect": o.effect, "workloads": o.affected} for o in outages]
    judge.table("outages of dependencies", rows)

    for outage in outages:
        judge.add(outage.findings)
    if not any(finding.is_failed for finding in judge.findings):
        judge.passed(ObjectRef.for_name("running workloads"), "no avoidable dependency was found")
    withhold_passes(judge, source.snapshot, _FOR_OUTAGES)


def _autoscaler_outages(
    cluster: Cluster, sweep: Sweep, workloads: Sequence[Running], namespaces: Sequence[str]
) -> Iterator[Outage]:
    source = sweep.source
    taken = seconds_of(source.snapshot.taken)
    # The copy lacks the values of ConfigMaps, in which an autoscaler may report its status.
    live = NodeAutoscalers(replace(source.inventory, objects=cluster.snapshot.of_kind))

    for name, copied in NodeAutoscalers(source.inventory).by_name.items():
        has_nodes = any(map(copied.alone_replaces, source.nodes.values()))
        if not (has_nodes or copied.groups or copied.has_unknown_groups):
            continue

        findings = list(autoscalers.own_nodes(source, copied, namespaces))
        findings += live.by_name[name].failed_launches(taken)
        if live.forbidden:
            findings.append(Finding.inconclusive(ObjectRef.for_name(name), live.forbidden))
        yield replace(autoscalers.outage(name, sweep, workloads), findings=findings)


def _leases(judge: Judge, cluster: Cluster) -> list[Object]:
    try:
        return cluster.snapshot.list("coordination.k8s.io/v1", "Lease")
    except ApiError as error:
        if error.status != 403:
            raise
        judge.skipped(ObjectRef.for_name("leader elections"), "listing Leases is forbidden")
        return []


def _was_read(sweep: Sweep, resources: Sequence[str]) -> bool:
    return sweep.source.snapshot.unread.keys().isdisjoint(resources)
