"""Reads the pods that a namespace runs, and those that its controllers would create."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.conditions import finished_condition
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.models.admission.admission_requests import projects_token

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

    Templates = dict[str, Object]

CONTROLLERS = {
    "apps/v1": ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet"),
    "batch/v1": ("CronJob", "Job"),
    "v1": ("ReplicationController",),
}


def read(cluster: ConnectedCluster, namespace: str) -> Templates | None:
    """Returns pod templates and pods by a name such as ``Deployment web``; None if they cannot be read."""
    return cluster.snapshot.derived(
        ("pod templates", namespace), lambda: _read(cluster, namespace), large=True
    )


def _read(cluster: ConnectedCluster, namespace: str) -> Templates | None:
    templates: Templates = {}
    try:
        for api_version, kinds in CONTROLLERS.items():
            for kind in kinds:
                objects = cluster.snapshot.current(api_version, kind, namespace)
                for obj in filter(_creates_pods, objects):
                    templates[f"{kind} {name_of(obj)}"] = template_of(obj)
        pods = cluster.snapshot.current("v1", "Pod", namespace)
    except K8shaError:
        return None

    return templates | {f"Pod {name_of(pod)}": pod for pod in pods if not is_terminated(pod)}


def _creates_pods(obj: Object) -> bool:
    """Whether a controller's template counts. That of a Deployment's ReplicaSet or of a finished Job does not."""
    return not finished_condition(obj) and controller(obj).get("kind") != "Deployment"


def token_users(cluster: ConnectedCluster, namespace: str, account: str) -> list[str] | None:
    """Returns the workloads and pods that mount a token of a service account, or of any if ``account`` is empty. None
    if they cannot be read."""
    templates = read(cluster, namespace)
    if templates is None:
        return None

    accounts = cluster.snapshot.current("v1", "ServiceAccount", namespace)
    automount = {name_of(obj): obj.get("automountServiceAccountToken", True) for obj in accounts}

    users = []
    for name, template in templates.items():
        spec = template["spec"]
        runs_as = spec.get("serviceAccountName") or "default"
        if account not in {"", runs_as}:
            continue

        # The pod's setting takes precedence over that of its account.
        is_automounted = spec.get("automountServiceAccountToken", automount.get(runs_as, True))
        if is_automounted or projects_token(spec):
            users.append(name)
    return users


def has_host_port(container: Object) -> bool:
    return any(port.get("hostPort") for port in container.get("ports") or ())
