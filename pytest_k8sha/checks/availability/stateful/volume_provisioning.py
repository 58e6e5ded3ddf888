"""A claim is bound in time, and the next pod reads the data that was written to it, on any node."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.tenancy.pod_isolation.volumes import PLACE, SIZE, USER
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.default_classes import is_default_class
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.faults.trial import time_until
from pytest_k8sha.experiments.probes.measured_duration import MeasuredDuration
from pytest_k8sha.experiments.writes.data_loss.volume_store import pod_with_volume

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.cluster_health.transition import ObservedTransition
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds, TrialThreshold


_POLL_INTERVAL = 0.1


def defaults(cluster: Cluster) -> list[str]:
    """Returns the default StorageClasses. Raises `NotEvaluated` if there is none."""
    classes = cluster.resource("storage.k8s.io/v1", "StorageClass").list()
    names = [name_of(c) for c in classes if is_default_class("StorageClass", c)]
    if not names:
        raise NotEvaluated(f"cluster {cluster.name} has no default StorageClass")
    return sorted(names)


@check(
    "AVL-VOL-001",
    "A claim of the default StorageClass is bound in time, and the next pod reads the data written to it",
    severity="high",
    impact="exercise",
    why="A pod whose claim is not bound does not start, and a volume that loses its data is noticed after the "
    "first drain.",
    remedy=(
        "Check that the provisioner runs, and that its volumes have a nodeAffinity for the nodes that can mount them."
    ),
    controls=control_sets.RECOVERY,
    requires=["nodes:real"],
    causes=[
        Cause(
            "volumes-not-provisioned",
            "broken",
            "The default StorageClass of {object} does not provide a working volume in time",
            object="cluster",
        )
    ],
)
def check_claims(cluster: Cluster, namespace: str, thresholds: Thresholds, judge: Judge) -> None:
    """The check claims a volume of each default StorageClass, writes to it, and reads it from a pod
    that prefers another node.
    """
    threshold = thresholds["storage"]
    names = defaults(cluster)
    image = tenant_pods.ensure_image(cluster)
    parallel_map(
        partial(_judge_class, cluster, judge, namespace, image, threshold),
        names,
        workers=len(names),
    )


def _judge_class(
    cluster: Cluster, judge: Judge, namespace: str, image: str, threshold: TrialThreshold, name: str
) -> None:
    """Checks that a claim of one StorageClass is bound in time, and that its data outlives a pod."""
    subject = ObjectRef("StorageClass", name, api_version="storage.k8s.io/v1")
    claims = cluster.resource("v1", "PersistentVolumeClaim")
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": name,
        "resources": {"requests": {"storage": SIZE}},
    }
    claim = claims.create({"metadata": {"name": nonce("claim")}, "spec": spec}, namespace)
    pods: list[Object] = []
    try:
        pods.append(tenant_pods.create(cluster.client, _pod_with_claim(namespace, image, claim)))
        bound = _await_bound(cluster, claim, threshold.within)
        rule = f"a claim is bound within {threshold.within:g} s ({threshold.source})"
        observation = f"a claim was {bound.describe('bound')}"
        if bound.hi is None:
            events = [*tenant_pods.events(cluster, claim), *tenant_pods.events(cluster, pods[0])]
            messages = dict.fromkeys(event.get("message", "") for event in events)
            observation = f"{observation}: {'; '.join(messages)[:400]}"

        measure = f"{subject} binds a claim"
        duration = MeasuredDuration.until(
            bound, subject, "a claim is made", "bound", threshold.within, measure
        )
        duration.judge(judge, seen=observation, rule=rule)
        if bound.hi is not None:
            _judge_content(cluster, judge, subject, pods, _pod_with_claim(namespace, image, claim))
    except NotEvaluated as error:
        judge.inconclusive(subject, error.problem)
    finally:
        tenant_pods.remove(cluster, pods)
        claims.delete(claim["metadata"]["name"], namespace)


def _judge_content(
    cluster: Cluster, judge: Judge, subject: ObjectRef, pods: list[Object], successor: Object
) -> None:
    """Writes a file from the first pod, deletes that pod, and reads the file from a pod that prefers another node."""
    file_name = nonce("kept")
    (first,) = tenant_pods.await_ready(cluster, pods)
    result = tenant_pods.call(
        cluster.client, first, "mounttest", f"--new_file_0644={PLACE}/{file_name}"
    )
    if result.code:
        judge.inconclusive(subject, f"a pod could not write to its volume: {result.stdout[:200]}")
        return

    tenant_pods.remove(cluster, pods)
    # The node affinity of a volume takes precedence over this preference.
    elsewhere = {
        "matchExpressions": [
            {"key": HOSTNAME, "operator": "NotIn", "values": [first["spec"]["nodeName"]]}
        ]
    }
    preference = {
        "preferredDuringSchedulingIgnoredDuringExecution": [
            {"weight": 100, "preference": elsewhere}
        ]
    }
    successor["spec"]["affinity"] = {"nodeAffinity": preference}
    # The list is changed in place, because the caller deletes the pods in it.
    pods[:] = [tenant_pods.create(cluster.client, successor)]
    (second,) = tenant_pods.await_ready(cluster, pods)
    content = tenant_pods.read(cluster.client, second, f"{PLACE}/{file_name}")
    nodes = f"written on {first['spec']['nodeName']}, read on {second['spec']['nodeName']}"
    observation = f"{nodes}: the file is {'missing' if content is None else 'present'}"
    rule = "data written to a claim is available to the next pod"
    remedy = "a node-local volume needs a matching nodeAffinity; better, use storage that every node reaches"
    judge.that(
        content is not None,
        subject,
        seen=observation,
        rule=rule,
        remedy=remedy,
        code="data-not-persisted",
    )


def _pod_with_claim(namespace: str, image: str, claim: Object) -> Object:
    pod = pod_with_volume(name_of(claim), {"image": image, "args": ["pause"]}, PLACE, USER)
    return {"metadata": {"name": nonce("keeper"), "namespace": namespace}, "spec": pod}


def _await_bound(cluster: Cluster, claim: Object, within: float) -> ObservedTransition:
    """Returns the time until the claim was bound, in seconds from now."""
    claims = cluster.resource("v1", "PersistentVolumeClaim")
    meta = claim["metadata"]

    def is_bound() -> bool:
        status = claims.get(meta["name"], meta["namespace"]).get("status") or {}
        return status.get("phase") == "Bound"

    now = clock.now()
    goal = f"claim {meta['name']} is bound"
    return time_until(is_bound, (now, now), goal=goal, limit=within, interval=_POLL_INTERVAL)
