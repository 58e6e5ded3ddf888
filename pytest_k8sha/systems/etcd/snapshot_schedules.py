"""Looks for scheduled snapshots of the etcd of a self-managed control plane. Read-only."""

from __future__ import annotations

import json
import re
from itertools import pairwise
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, name_of, value_at
from pytest_k8sha.disaster_recovery.backup.coverage.objects import ClusterObjects
from pytest_k8sha.disaster_recovery.backup.coverage.recency import recency
from pytest_k8sha.extension import Cause, Finding, ObjectRef, check
from pytest_k8sha.rules.workloads.cluster_nodes import node_roles
from pytest_k8sha.suites.restore.controls import BACKUP

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.backup.plan import RestorePlan
    from pytest_k8sha.extension import Cluster, Judge, Object

_ETCD = ObjectRef.for_name("etcd")
_SAVES_SNAPSHOT = re.compile(
    r"etcdctl\b.*\bsnapshot\s+save|cluster-backup\.sh|etcd-snapshot\s+save|talosctl\b.*\betcd\s+snapshot",
    re.DOTALL,
)
_NAMED_AS_BACKUP = re.compile(r"(etcd|talos).*(backup|snapshot)|(backup|snapshot).*etcd")
_OPERATED_BY_VENDOR = frozenset({"openshift-azure-operator", "openshift-backplane"})
"""Namespaces of the managed OpenShift services, whose control plane nodes are visible but not the user's."""


@check(
    "RST-ETC-009",
    "A self-managed control plane has scheduled snapshots of etcd",
    severity="high",
    impact="observe",
    why="etcd holds every object of the cluster. Its members do not bring back what was deleted or corrupted.",
    remedy="Schedule snapshots of etcd, and copy them out of the cluster.",
    controls=BACKUP,
    causes=[
        Cause(
            "no-etcd-backup",
            "loss",
            "No backup of etcd is visible in {object}; one that a host or an outside tool makes cannot be seen",
            object="cluster",
        ),
        Cause(
            "no-recent-etcd-backup",
            "loss",
            "{object} {has|have} not backed up etcd on schedule",
            code="backup-overdue",
        ),
    ],
    reads=["cronjobs.batch", "namespaces", "nodes", "pods"],
    needs_cluster="the nodes of the control plane",
)
def check_schedule(cluster: Cluster, judge: Judge, restore_plan: RestorePlan) -> None:
    """The check passes if a CronJob saves a snapshot on a control plane node, and has succeeded recently. It does not
    show where the snapshot goes, or that it restores. A timer on a host is not visible: name its snapshot in the
    restore plan, or accept the finding.

    k3s, RKE2, RKE and kOps take snapshots themselves, and are skipped, unless k3s or RKE2 has them turned off. So is a
    CronJob that is only named like a backup of etcd. Managed control planes, kind and local clusters need none.
    """
    if restore_plan.etcd.snapshot:
        judge.not_applicable(_ETCD, "the restore plan names a snapshot, which RST-ETC-002 checks")
        return

    judge.add(judge_schedules(ClusterObjects(cluster)))


def judge_schedules(objects: ClusterObjects) -> list[Finding]:
    """Raises `NotEvaluated` if the cluster shows no etcd that its owner would have to back up."""
    members = _member_nodes(objects)
    namespaces = set(map(name_of, objects.list("", "Namespace")))
    if not members or namespaces & _OPERATED_BY_VENDOR:
        raise NotEvaluated("no node runs an etcd that you would have to back up")

    cronjobs = filter(_may_back_up_etcd, objects.list("batch", "CronJob"))
    findings = [_judge_cronjob(objects, job) for job in cronjobs if not job["spec"].get("suspend")]
    if findings:
        return findings

    if any(map(_takes_snapshots, members)):
        reason = "its distribution takes snapshots by default; whether they succeed and leave the nodes is not checked"
        return [Finding.skipped(_ETCD, reason)]

    remedy = f"{_first_step(members[0])}, and copy the files out of the cluster. If that is done already, accept this"
    seen = "no active CronJob saves a snapshot, and the distribution takes none"
    return [Finding.failed(_ETCD, seen, code="no-snapshot-schedule", remedy=remedy)]


def _member_nodes(objects: ClusterObjects) -> list[Object]:
    """Returns the nodes that run etcd. Those of kind are left out, because such a cluster is disposable."""
    pods = objects.list("", "Pod")
    hosts = {pod["spec"].get("nodeName") for pod in pods if node_roles.component_of(pod) == "etcd"}

    members = []
    for node in objects.list("", "Node"):
        is_kind = str(value_at(node, "spec.providerID")).startswith("kind://")
        if not is_kind and (name_of(node) in hosts or node_roles.runs_etcd(node)):
            members.append(node)
    return members


def _may_back_up_etcd(cronjob: Object) -> bool:
    # The chart of an application's own etcd has such a CronJob too, but it runs anywhere, and mounts no host path.
    is_for_application = labels_of(cronjob).get("app.kubernetes.io/name") == "etcd"
    if is_for_application and not _uses_host(cronjob):
        return False

    name = f"{cronjob['metadata']['namespace']}/{name_of(cronjob)}"
    return _saves_snapshot(cronjob) or bool(_NAMED_AS_BACKUP.search(name))


def _pod_spec(cronjob: Object) -> Object:
    return value_at(cronjob, "spec.jobTemplate.spec.template.spec") or {}


def _saves_snapshot(cronjob: Object) -> bool:
    spec = _pod_spec(cronjob)
    containers = [*spec.get("initContainers", ()), *spec.get("containers", ())]
    return any(_SAVES_SNAPSHOT.search(" ".join(command_line(item))) for item in containers)


def _uses_host(cronjob: Object) -> bool:
    """The etcd of a control plane listens on its host, which also has the client certificates."""
    spec = _pod_spec(cronjob)
    return bool(spec.get("hostNetwork")) or any(
        "hostPath" in item for item in spec.get("volumes", ())
    )


def _judge_cronjob(objects: ClusterObjects, cronjob: Object) -> Finding:
    last_success = value_at(cronjob, "status.lastSuccessfulTime") or ""
    created = cronjob["metadata"]["creationTimestamp"]
    result = recency(objects, cronjob["spec"]["schedule"], last_success=last_success, since=created)

    if result.is_overdue:
        remedy = "read the log of its last Job, correct the error, and run it once"
        return Finding.failed(cronjob, result.problem, code="backup-overdue", remedy=remedy)
    if result.problem:
        return Finding.skipped(cronjob, result.problem)
    if not (_saves_snapshot(cronjob) and _uses_host(cronjob)):
        return Finding.skipped(
            cronjob, "it may back up the cluster's etcd, but its pod does not show that"
        )
    return Finding.passed(cronjob, f"it saves a snapshot, and last succeeded at {last_success}")


def _server_arguments(node: Object) -> list[str]:
    """Returns the arguments of k3s or RKE2, which split ``--flag=value`` into two. Empty for other distributions."""
    annotations = annotations_of(node)
    text = annotations.get("k3s.io/node-args") or annotations.get("rke2.io/node-args") or "[]"
    try:
        return [str(argument) for argument in json.loads(text)]
    except (TypeError, ValueError):
        return []


def _has_snapshots_disabled(node: Object) -> bool:
    following = dict(pairwise([*_server_arguments(node), ""]))
    return following.get("--etcd-disable-snapshots", "false") != "false"


def _takes_snapshots(node: Object) -> bool:
    version = str(value_at(node, "status.nodeInfo.kubeletVersion"))
    if "+k3s" in version or "+rke2" in version:
        return not _has_snapshots_disabled(node)

    keys = (*labels_of(node), *annotations_of(node))
    return any(key.startswith(("kops.k8s.io/", "rke.cattle.io/")) for key in keys)


def _first_step(node: Object) -> str:
    if _has_snapshots_disabled(node):
        return "remove etcd-disable-snapshots from the configuration of each server"
    if "node.openshift.io/os_id" in labels_of(node):
        return "schedule /usr/local/bin/cluster-backup.sh on one control plane node"
    if str(value_at(node, "status.nodeInfo.osImage")).startswith("Talos"):
        return "schedule `talosctl etcd snapshot`"
    return "schedule `etcdctl snapshot save` on one control plane node"
