"""Checks for configuration drift between the clusters of a fleet."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.failover.fleet import cause_code, readable_clusters
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.fleet import drift, drift_scope

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.federation.plan import Plan, SetPlan
    from pytest_k8sha.models.fleet.overview import Overview


@check(
    "FLT-DRF-001",
    "Objects that the plan declares as identical are identical in all clusters",
    severity="high",
    impact="observe",
    why="A change that was made in one cluster only is missing in the other when that one has to serve.",
    remedy="Declare the difference as an override if it is intended. Otherwise review `kubectl diff` first, then apply "
    "the same manifests to the cluster that the finding names.",
    controls=[
        "SOC2:CC8.1",
        "ISO-27001:A.8.9",
        "NIST-800-53r5:CM-2",
        "NIST-800-53r5:CM-6",
        "DORA:9",
    ],
    clusters=2,
    causes=[Cause("clusters-differ", "loss", "{object} {differs|differ} between clusters")],
    reads=[
        *permissions.of_group("replicasets statefulsets", "apps"),
        *permissions.of_group("cronjobs jobs", "batch"),
        *permissions.of_group("ingressclasses ingresses", "networking.k8s.io"),
        "poddisruptionbudgets.policy",
        "serviceaccounts",
    ],
)
def check_drift(fleet_overview: Overview, federation_plan: Plan, judge: Judge) -> None:
    """The check needs `sets` in the federation plan. It fails when an object in a declared set differs
    between clusters, or lacks the value that is declared for its cluster. Each difference is
    reported with its path.

    - Ignored are fields that the server sets (uid, resource version, timestamps, status, cluster
      IPs, and node ports that the manifest does not specify), objects that clusters create
      automatically, and the namespaces `kube-system`, `kube-public` and `kube-node-lease`.
    - Tracking labels and annotations of Argo CD and Flux, including `app.kubernetes.io/instance`,
      are ignored in an object's own metadata. They are compared in a pod template or a selector.
    - Containers, environment variables, ports, volumes and subjects are matched by key, not by
      position. Order matters for init containers, and for variables that refer to other variables.
    - Values are not shown, because they may be secrets.
    - What a set leaves out, such as other kinds and overridden fields, is listed as not evaluated.

    Stored objects are compared, so clusters of different versions may differ in a default that only
    one of them sets.

    `k8sha fleet drift` makes the same comparison without a plan. By default it covers workloads,
    ConfigMaps, Services, Ingresses, policies, quotas, roles, Gateway API routes and Argo Rollouts.
    It names what it left out, such as Secrets and the objects of operators; `--json` has that under
    `left_out`. It exits with an error if a cluster cannot be read, two names refer to the same
    cluster, or there is nothing to compare.
    """
    if not federation_plan.sets:
        raise NotEvaluated(
            "no set of objects is declared as identical",
            remedy="declare `sets` in the federation plan",
        )
    rows = []
    for set_plan in federation_plan.sets:
        rows += _judge_set(judge, fleet_overview, set_plan)
    judge.table("drift", rows)


def _judge_set(judge: Judge, fleet_overview: Overview, set_plan: SetPlan) -> list[dict[str, str]]:
    """Compares one set of objects across the clusters. Returns a table row for each difference."""
    object_set = ObjectRef.for_name(f"set {set_plan.name}")
    names = [status.name for status in readable_clusters(judge, fleet_overview)]
    reachable = {
        name: fleet_overview.clusters[name] for name in names if name in fleet_overview.clusters
    }
    read = drift.gather(reachable, set_plan.wanted, set_plan.namespace, set_plan.labels)
    for name, problem in read.problems.items():
        judge.inconclusive(ObjectRef.for_name(f"{object_set} in {name}"), str(problem))

    if len(read.objects) < 2:
        judge.inconclusive(object_set, "fewer than two clusters could be read")
        return []

    try:
        differences = drift.compare(read.objects, set_plan.meant)
    except Inconclusive as error:
        judge.inconclusive(object_set, str(error))
        return []

    for override in drift.idle(read.objects, set_plan.meant):
        judge.inconclusive(object_set, f"the override {override} matches no object")

    first = next(iter(read.objects))
    for name, objects in read.objects.items():
        by_object = grouped(
            (difference.key, difference) for difference in differences if difference.cluster == name
        )
        for key, details in by_object.items():
            code = cause_code("object-differs", (detail.path or detail.how for detail in details))
            description = "; ".join(detail.seen for detail in details)
            judge.failed(f"{details[0].subject} in {name}", seen=description, code=code, about=key)

        if not by_object:
            observation = f"{len(objects)} objects" + (f", as in {first}" if name != first else "")
            judge.passed(f"{object_set} in {name}", observation)

    left_out = drift_scope.LeftOut(
        kinds=drift_scope.other_kinds((reachable[name] for name in read.objects), set_plan.wanted),
        objects=read.ignored,
        namespace=set_plan.namespace,
        labels=set_plan.labels,
        overrides=[str(override) for override in set_plan.meant if override.values is None],
    )
    parts = "; ".join(left_out.parts())
    if parts:
        judge.not_applicable(ObjectRef.for_name(f"outside {object_set}"), f"not compared: {parts}")

    return [{"set": set_plan.name, **difference.as_dict()} for difference in differences]
