"""A helper pod that reads and tests backups, with an application's image, security context and claims."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.clusters.cleanup import volume_cleanup
from pytest_k8sha.clusters.kube.streaming.execute import ExecResult, execute
from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.core.model import nonce

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.core.kubernetes.objects import Object

HOME = "/k8sha/home"
"""An empty folder that the pod may write to."""

_START_TIMEOUT = 300.0
"""Seconds for a pod to become ready. A cloud provider takes minutes to create a disk from a snapshot and attach it."""

_INHERITED_FIELDS = (
    "accessModes",
    "resources",
    "storageClassName",
    "volumeMode",
    "volumeAttributesClassName",
)
"""The fields of a claim's spec that a copy inherits. The other fields refer to the bound volume."""


def manifest(
    like: Object, claims: Mapping[str, str], *, container: str = "", image: str = "", node: str = ""
) -> Object:
    """Returns the manifest of an idle pod. It copies the image and the security context of ``container`` (default: the
    first) in the application's pod ``like``, so that it can read what the application can. ``claims`` are mounted
    read-only at their paths. ``node`` pins the pod, because a volume may be attached to the node that uses it."""
    spec = like["spec"]
    server = next((c for c in spec["containers"] if c["name"] == container), spec["containers"][0])
    kept = {
        key: spec[key]
        for key in ("securityContext", "imagePullSecrets", "tolerations")
        if key in spec
    }
    mounts = [
        {"name": f"claim-{n}", "mountPath": path, "readOnly": True} for n, path in enumerate(claims)
    ]
    helper: Object = {
        "name": "beside",
        "image": image or server["image"],
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", "trap 'exit 0' TERM; while :; do sleep 1; done"],
        "resources": {"requests": {"cpu": "50m", "memory": "128Mi"}, "limits": {"memory": "1Gi"}},
        "volumeMounts": [*mounts, {"name": "home", "mountPath": HOME}],
    }
    if "securityContext" in server:
        helper["securityContext"] = server["securityContext"]

    volumes: list[Object] = [
        {"name": f"claim-{n}", "persistentVolumeClaim": {"claimName": claim}}
        for n, claim in enumerate(claims.values())
    ]
    if node:
        kept["nodeSelector"] = {HOSTNAME: node}

    settings = {**kept, "automountServiceAccountToken": False, "terminationGracePeriodSeconds": 1}
    contents = {"containers": [helper], "volumes": [*volumes, {"name": "home", "emptyDir": {}}]}
    return {"metadata": {"name": nonce("k8sha-beside")}, "spec": {**settings, **contents}}


def claim_like(
    claim: Object, prefix: str, source: Object | None = None, *, size: str = ""
) -> Object:
    """Returns a new claim of the same class and size, either empty or populated from ``source``. ``size`` is the
    minimum that the source needs: a driver that rounds sizes up cannot restore a snapshot into a smaller claim."""
    spec = {key: claim["spec"][key] for key in _INHERITED_FIELDS if key in claim["spec"]}
    requests = (spec.get("resources") or {}).get("requests") or {}
    if size and parse(size) > parse(requests.get("storage", "0")):
        spec["resources"] = {**spec.get("resources", {}), "requests": {**requests, "storage": size}}
    return {
        "metadata": {"name": nonce(prefix)},
        "spec": {**spec, **({"dataSource": source} if source else {})},
    }


@dataclass(frozen=True)
class HelperPod:
    """A running helper pod, in which scripts can be run."""

    client: Client
    name: str
    namespace: str

    def run(self, script: str, *arguments: str, timeout: float) -> ExecResult:
        """Runs a shell script with arguments. Raises the errors of
        `pytest_k8sha.clusters.kube.streaming.execute.execute`."""
        return execute(
            self.client,
            self.name,
            self.namespace,
            ["sh", "-c", script, "sh", *arguments],
            timeout=timeout,
        )


@contextmanager
def temporary_object(resource: Resource, manifest: Object, namespace: str) -> Iterator[str]:
    """Creates an object and yields its name. Afterwards deletes it, together with the disk or snapshot that was
    provisioned for it. Raises `ApiError`."""
    name = resource.create(manifest, namespace)["metadata"]["name"]
    try:
        yield name
    finally:
        with ApiError.suppress(404):
            kind = resource.kind
            if (kind.group, kind.plural) in volume_cleanup.MADE:
                volume_cleanup.release(
                    resource.client, kind.group, kind.plural, resource.get(name, namespace)
                )
            resource.delete(name, namespace)


@contextmanager
def running(cluster: ConnectedCluster, pod_manifest: Object, namespace: str) -> Iterator[HelperPod]:
    """Runs the pod during the block. Raises `ApiError` if it is rejected, and `WaitTimeout` if it does not start."""
    with helper_pods.created(cluster, [pod_manifest], namespace) as pods:
        name = name_of(pods[0])
        helper_pods.wait_for(
            cluster, pods, what=f"pod {namespace}/{name} is ready", timeout=_START_TIMEOUT
        )
        yield HelperPod(cluster.client, name, namespace)


@contextmanager
def reading(
    cluster: ConnectedCluster, namespace: str, claims: Mapping[str, str], image: str = ""
) -> Iterator[HelperPod]:
    """Runs a pod that mounts ``claims`` at their paths, next to the pod that uses the first claim.

    Raises `Inconclusive` if no pod uses it and no ``image`` is given, and the errors of `running`.
    """
    user = _pod_using_claim(cluster, namespace, next(iter(claims.values())), image)
    pod_manifest = manifest(user, claims, image=image, node=user["spec"].get("nodeName", ""))
    with running(cluster, pod_manifest, namespace) as pod:
        yield pod


def _pod_using_claim(cluster: ConnectedCluster, namespace: str, claim: str, image: str) -> Object:
    """Returns a pod that uses the claim, or a stub with only the image. Prefers a running pod, which is on the volume's
    node: a completed pod may have run elsewhere, and a pending pod has no node."""

    pods = cluster.resource("v1", "Pod").list(namespace)
    users = [pod for pod in pods if claim in claim_names(pod["spec"])]
    if users:
        return max(users, key=lambda pod: (pod.get("status") or {}).get("phase") == "Running")
    if image:
        return {"spec": {"containers": [{"name": "beside", "image": image}]}}

    problem = f"no pod uses the claim {namespace}/{claim}, so there is no image to read it with"
    raise Inconclusive(problem, remedy="set `image` in the restore plan")
