"""Destroys the volumes of pods: those that live only as long as their pod, and PersistentVolumeClaims."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError, UsageError
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, name_of
from pytest_k8sha.core.kubernetes.owners import controller, is_mirror_pod
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.experiments.faults.engine import Observation

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

_SOURCES_OF_DATA = ("volumeName", "dataSource", "dataSourceRef", "selector")
"""The fields of a claim with which it would get its old volume, or a copy of other data."""


def has_ephemeral_volume(pod: Object) -> bool:
    volumes = pod["spec"].get("volumes") or ()
    return any("emptyDir" in volume or "ephemeral" in volume for volume in volumes)


def is_replaceable(pod: Object) -> bool:
    """Whether a controller creates a new pod after this one is deleted."""
    return bool(controller(pod)) and not is_mirror_pod(pod)


def require_replaceable(pod: Object) -> None:
    """Raises `UsageError` for a pod that must be deleted to lose its volumes, and would then stay away."""
    if not is_replaceable(pod):
        raise UsageError(
            "a pod is deleted to lose its volumes, but no controller would replace this one",
            value=name_of(pod),
            remedy="run it in a Deployment or a StatefulSet",
        )


def discard(cluster: ConnectedCluster, pod: Object) -> None:
    """Deletes a pod whose containers have stopped, so that its controller replaces it."""
    meta = pod["metadata"]
    with ApiError.suppress(404, 409):  # it has been replaced already
        cluster.resource("v1", "Pod").delete(
            meta["name"], meta["namespace"], uid=meta["uid"], grace=0
        )


def claims_in_use(cluster: ConnectedCluster, pod: Object) -> list[Object]:
    """Returns the PersistentVolumeClaims that a pod names."""
    claims = cluster.resource("v1", "PersistentVolumeClaim")
    return [claims.get(name, pod["metadata"]["namespace"]) for name in claim_names(pod["spec"])]


def data_risks(cluster: ConnectedCluster, pods: Sequence[Object]) -> list[str]:
    """Describes each volume of the pods that this run did not provision, for the risk ``data``."""
    risks = []
    for pod in pods:
        namespace = pod["metadata"]["namespace"]
        if not _ends_with_run(cluster, namespace):
            risks.append(f"this run did not create the namespace of pod {namespace}/{name_of(pod)}")
            continue

        for claim in claims_in_use(cluster, pod):
            if not _was_provisioned_for(cluster, claim):
                risks.append(f"the volume of claim {namespace}/{name_of(claim)} existed before it")
    return risks


def _ends_with_run(cluster: ConnectedCluster, namespace: str) -> bool:
    """Whether this run created the namespace, or the whole cluster, whose objects its guard then does not journal."""
    is_ephemeral = cluster.journal is not None and cluster.guard.journal is None
    return is_ephemeral or cluster.guard.owns(namespace)


def _was_provisioned_for(cluster: ConnectedCluster, claim: Object) -> bool:
    """Whether a claim got a new volume. One in the run's namespace can also bind a volume that has other data."""
    volume_name = claim["spec"].get("volumeName")
    if not volume_name:
        return True  # it has no volume, and so no data

    volume = cluster.resource("v1", "PersistentVolume").get(volume_name)
    is_dynamic = "pv.kubernetes.io/provisioned-by" in annotations_of(volume)
    is_newer = volume["metadata"]["creationTimestamp"] >= claim["metadata"]["creationTimestamp"]
    return bool(is_dynamic and is_newer)


class LostVolumes:
    """Makes pods return with empty volumes. ``neighbours`` are all pods of their namespaces.

    Raises `UsageError` at once if a pod has no volume to lose, or would not return.
    """

    def __init__(
        self, cluster: ConnectedCluster, pods: Sequence[Object], neighbours: Sequence[Object]
    ) -> None:
        self._cluster = cluster
        self._resource = cluster.resource("v1", "PersistentVolumeClaim")
        self._claims: dict[str, Object] = {}

        uids = {pod["metadata"]["uid"] for pod in pods}
        others = [pod for pod in neighbours if pod["metadata"]["uid"] not in uids]
        for pod in pods:
            require_replaceable(pod)
            claims = claims_in_use(cluster, pod)
            if not claims and not has_ephemeral_volume(pod):
                raise UsageError(
                    "the pod has no PersistentVolumeClaim and no emptyDir, so it has no volume to lose",
                    value=name_of(pod),
                    remedy="leave out lose_data; the files of a container are lost at each restart",
                )

            for claim in claims:
                self._require_deletable(claim, pod, others)
                self._claims[claim["metadata"]["uid"]] = claim

    def _require_deletable(self, claim: Object, pod: Object, others: Sequence[Object]) -> None:
        name = name_of(claim)
        namespace = claim["metadata"]["namespace"]
        for other in others:
            is_beside = other["metadata"]["namespace"] == namespace and not is_terminated(other)
            if is_beside and name in claim_names(other["spec"]):
                raise UsageError(
                    f"the claim {name} cannot be deleted, because pod {name_of(other)} uses it too",
                    remedy="select all pods that use it",
                )

        # A claim from a volumeClaimTemplate is named after its volume and its pod.
        generated = {f"{volume['name']}-{name_of(pod)}" for volume in pod["spec"]["volumes"]}
        is_from_template = controller(pod)["kind"] == "StatefulSet" and name in generated
        if not (is_from_template or controller(claim) or self._is_ours_to_create(claim)):
            raise UsageError(
                f"no controller would create the claim {namespace}/{name} again",
                remedy="use the volumeClaimTemplates of a StatefulSet, or a namespace of the test",
            )

    def _is_ours_to_create(self, claim: Object) -> bool:
        """Elsewhere, the end of the run would delete the new claim, as it does each object that the run created."""
        is_temporary = _ends_with_run(self._cluster, claim["metadata"]["namespace"])
        return is_temporary and not controller(claim)

    def delete_claims(self) -> None:
        """Deletes the claims, which Kubernetes keeps until their pods are gone. So no new pod can use them."""
        for uid, claim in self._claims.items():
            with ApiError.suppress(404, 409):
                self._resource.delete(name_of(claim), claim["metadata"]["namespace"], uid=uid)

    def observe(self) -> Observation:
        """Whether the old claims are gone. Creates each one again, unless its controller does."""
        for uid, claim in self._claims.items():
            namespace = claim["metadata"]["namespace"]
            current = self._resource.find(name_of(claim), namespace)
            if current and current["metadata"]["uid"] == uid:
                return Observation(holds=False, seen=f"the claim {name_of(claim)} still exists")

            if not current and self._is_ours_to_create(claim):
                with ApiError.suppress(409):  # a StatefulSet was faster
                    self._resource.create(_empty_copy(claim), namespace)

        names = ", ".join(map(name_of, self._claims.values()))
        return Observation(holds=True, seen=f"deleted the volumes: {names or 'emptyDir'}")


def _empty_copy(claim: Object) -> Object:
    spec = {key: value for key, value in claim["spec"].items() if key not in _SOURCES_OF_DATA}
    return {"metadata": {"name": name_of(claim), "labels": dict(labels_of(claim))}, "spec": spec}
