"""Finds the Secret, ConfigMap or claim for which a pod waits."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.pod_diagnosis import NEVER, SOON
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.models.workloads.pod_references import Reference, references
from pytest_k8sha.systems.helm.releases.containers import access
from pytest_k8sha.systems.helm.releases.objects import CLAIM, ReleaseObjects, hook_events
from pytest_k8sha.systems.helm.releases.pod_failures import PodFailure

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object

_ADD_IT = (
    "Add it to the chart, or correct the reference. If users must create it, pass it with --apply."
)
_ADD_A_HOOK = (
    "Helm runs this hook before it writes the other objects. Give the hook its own copy of what it needs, as a hook "
    "for the same events with a lower helm.sh/hook-weight."
)


def diagnose(
    cluster: Cluster, objects: ReleaseObjects, workload: Object, pods: list[Object]
) -> PodFailure | None:
    """Returns the failure of a workload whose pending pod refers to something that does not exist."""
    pending = [pod for pod in pods if value_at(pod, "status.phase") == "Pending"]
    if not pending:
        return None

    key = Key.of(workload)
    for reference in references(pending[0]["spec"]):
        if reference.kind not in {"Secret", "ConfigMap", CLAIM}:
            continue

        found = cluster.resource("v1", reference.kind).find(reference.name, key.namespace)
        problem = reference.problem(found)
        if problem:
            is_early_hook = hook_events(workload) & {"pre-install", "pre-upgrade"}
            return PodFailure(
                key,
                f"missing-object:{reference.kind}/{reference.name}",
                f"its pods need {reference.kind} {reference.name}, which {problem}",
                _ADD_A_HOOK if is_early_hook else _ADD_IT,
                NEVER if _may_appear(cluster, objects, reference, key.namespace) else 2 * SOON,
            )
    return None


def _may_appear(
    cluster: Cluster, objects: ReleaseObjects, reference: Reference, namespace: str
) -> bool:
    """Whether a pod of the release, or a controller outside it, may still write the object."""
    state = objects.read("Pod")
    has_custom_resources = any(key.group not in BUILT_IN_GROUPS for key in state.written)
    if has_custom_resources or not cluster.state.made:
        return True

    pods = [pod for pod in state.objects.values() if not is_terminated(pod)]
    by_account = {pod["spec"].get("serviceAccountName"): pod for pod in pods}
    target = {
        "resource": f"{reference.kind.lower()}s",
        "namespace": namespace,
        "name": reference.name,
    }
    for pod in by_account.values():
        for verb in ("create", "update", "patch"):
            if not access.is_denied(cluster.client, pod, {"verb": verb, **target}):
                return True
    return False
