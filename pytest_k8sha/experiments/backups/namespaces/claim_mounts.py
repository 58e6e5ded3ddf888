"""Finds the node and the directory of each claim. A placeholder pod mounts those that no running pod uses."""

from __future__ import annotations

import copy
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core.errors import WaitFailed, WaitTimeout
from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import is_daemon_set_pod
from pytest_k8sha.core.kubernetes.quantity import format_quantity, parse
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.model import nonce
from pytest_k8sha.experiments.backups.manifests.apply import RestoreFailed
from pytest_k8sha.experiments.backups.outcome.state import CLAIM, VOLUME
from pytest_k8sha.experiments.connections.probing import probe_pods

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.namespaces.content import NamespaceContent
    from pytest_k8sha.experiments.backups.volumes.node_access import NodeAccess

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_PLACEMENT = ("nodeSelector", "affinity", "tolerations", "topologySpreadConstraints")
_MINIMUM = {"cpu": "50m", "memory": "32Mi"}


@dataclass(frozen=True)
class ClaimMount:
    """Where the files of a claim are."""

    node: str
    directory: str


@contextmanager
def of_original(
    cluster: ConnectedCluster, nodes: NodeAccess, content: NamespaceContent, deadline: Deadline
) -> Iterator[dict[str, ClaimMount]]:
    """Yields the mounts of the bound claims, by name."""
    mounts = {}
    placeholders = []
    for claim in content.bound_claims:
        users = content.running_users(claim)
        if users:
            mounts[claim] = _mount_of(cluster, nodes, users[0], claim)
        else:
            manifest = placeholder([claim], nodes.pause_image)
            manifest["spec"]["tolerations"] = [{"operator": "Exists"}]  # the volume has its node
            placeholders.append(manifest)

    with helper_pods.created(cluster, placeholders, content.namespace) as pods:
        yield mounts | _await_mounts(cluster, nodes, pods, deadline)


@contextmanager
def of_restored(
    cluster: ConnectedCluster,
    nodes: NodeAccess,
    content: NamespaceContent,
    namespace: str,
    deadline: Deadline,
) -> Iterator[dict[str, ClaimMount]]:
    """Like `of_original`, for the new claims. The scheduler puts each volume where the application's pod can run."""
    remaining = set(content.bound_claims)
    placeholders = []
    for pod in content.pods:
        claims = content.bound_claims.keys() & claim_names(pod["spec"])
        if claims & remaining:
            placeholders.append(placeholder(sorted(claims), nodes.pause_image, like=pod))
            remaining -= claims

    placeholders += [placeholder([claim], nodes.pause_image) for claim in sorted(remaining)]

    with helper_pods.created(cluster, placeholders, namespace) as pods:
        try:
            mounts = _await_mounts(cluster, nodes, pods, deadline)
        except (WaitFailed, WaitTimeout) as error:
            problem = f"cluster {cluster.name} has no node or no volume for a pod of the backup"
            raise RestoreFailed(f"{problem}: {error}") from None
        yield mounts


def placeholder(claims: Sequence[str], image: str, like: Object | None = None) -> Object:
    """Returns an idle pod that mounts claims, and is scheduled ``like`` a pod of the application."""
    volumes = []
    mounts = []
    for number, claim in enumerate(claims):
        name = f"claim-{number}"
        volumes.append({"name": name, "persistentVolumeClaim": {"claimName": claim}})
        mounts.append({"name": name, "mountPath": f"/{name}"})

    requests = pod_resources.requests(like["spec"]) if like else {}
    resources = {
        name: format_quantity(max(requests.get(name, parse(0)), parse(minimum)))
        for name, minimum in _MINIMUM.items()
    }
    container = {
        "name": "pause",
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "resources": {"limits": resources},
        "securityContext": probe_pods.SECURITY,
        "volumeMounts": mounts,
    }
    metadata: Object = {"name": nonce("k8sha-volume")}
    spec = {"containers": [container], "volumes": volumes, "automountServiceAccountToken": False}
    if like:
        # Anti-affinity and topology spread select the other placeholders by these labels.
        metadata["labels"] = labels_of(like)
        spec |= _placement(like)
    return {"metadata": metadata, "spec": spec}


def _placement(pod: Object) -> Object:
    spec = pod["spec"]
    placement = {field: copy.deepcopy(spec[field]) for field in _PLACEMENT if field in spec}

    affinity = placement.get("affinity", {})
    affinity.pop("podAffinity", None)  # the pods that it asks for are restored later
    if is_daemon_set_pod(pod):
        affinity.pop("nodeAffinity", None)  # it names a node of the original cluster
    return placement


def _await_mounts(
    cluster: ConnectedCluster, nodes: NodeAccess, pods: Sequence[Object], deadline: Deadline
) -> dict[str, ClaimMount]:
    def has_its_volumes(pod: Object) -> bool:
        if not pod["spec"].get("nodeName"):
            return False

        # A directory of the node can be used before the pod has started.
        volumes = (_volume_of(cluster, pod, claim) for claim in claim_names(pod["spec"]))
        return is_ready(pod) or all(map(_node_directory, volumes))

    mounts = {}
    for created in pods:
        pod = cluster.wait(created, has_its_volumes, timeout=deadline.left)
        for claim in claim_names(pod["spec"]):
            mounts[claim] = _mount_of(cluster, nodes, pod, claim)
    return mounts


def _mount_of(cluster: ConnectedCluster, nodes: NodeAccess, pod: Object, claim: str) -> ClaimMount:
    volume = _volume_of(cluster, pod, claim)
    directory = _node_directory(volume) or nodes.mount_point(pod, name_of(volume))
    return ClaimMount(pod["spec"]["nodeName"], directory)


def _volume_of(cluster: ConnectedCluster, pod: Object, claim: str) -> Object:
    bound = cluster.resource("v1", CLAIM).get(claim, pod["metadata"]["namespace"])
    return cluster.resource("v1", VOLUME).get(bound["spec"]["volumeName"])


def _node_directory(volume: Object) -> str:
    return str(value_at(volume, "spec.hostPath.path") or value_at(volume, "spec.local.path") or "")
