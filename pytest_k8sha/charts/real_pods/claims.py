"""A ledger file on a claim. It is written and read in the release's own containers, so it is what they see."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.charts.real_pods.observations import Reason
from pytest_k8sha.core.errors import ApiError, NotEvaluated
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import annotations_of, name_of
from pytest_k8sha.core.kubernetes.owners import owner_of, without_template_hash
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.storage import claim_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.experiments.writes.data_loss.stores import READ_TIMEOUT, FileStore
from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome
from pytest_k8sha.systems.helm.releases.objects import CLAIM

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object

_KEEP_MOUNT = "Mount the same claim with the same subPath in both versions."
_KEEP_FILES = (
    "Remove the command that deletes the files, from a hook, an init container or the program. If the claim is only "
    "a cache, record that with `k8sha accept`."
)


@dataclass(frozen=True)
class _Mount:
    pod: str
    replica: str
    """The name that the pod shares with its replacement."""
    container: str
    path: str
    sub_path: str
    is_read_only: bool


def stores(cluster: Cluster, namespace: str) -> list[ClaimStore]:
    return [ClaimStore(cluster, claim) for claim in cluster.resource("v1", CLAIM).list(namespace)]


def require_own_volume(cluster: Cluster, claim: Object) -> None:
    """Raises `NotEvaluated` for a claim whose volume may have existed before, with the data of others."""
    volume = None
    if claim["spec"].get("volumeName"):
        with ApiError.suppress(403):
            volume = cluster.resource("v1", "PersistentVolume").find(claim["spec"]["volumeName"])

    is_on_own_node = cluster.state.made and volume and volume["spec"].keys() & {"hostPath", "local"}
    is_provisioned = "volume.kubernetes.io/storage-provisioner" in annotations_of(claim)
    if not (is_provisioned or is_on_own_node):
        raise NotEvaluated("its volume was not provisioned for this release")


class ClaimStore:
    """Each method raises `NotEvaluated` if no container gives access to the claim."""

    def __init__(self, cluster: Cluster, claim: Object) -> None:
        self.key = Key.of(claim)
        self._cluster = cluster
        self._claim = claim
        # Not a hidden file, which a command that deletes * would spare.
        self._file_name = nonce("k8sha-ledger")
        self._written: list[_Mount] = []

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        if owner_of(self._claim).get("kind") == "Pod":
            raise NotEvaluated("it is an ephemeral volume")

        mounts = self._mounts()
        if not mounts:
            raise NotEvaluated("no running container mounts it")

        writable = [mount for mount in mounts if not mount.is_read_only]
        if not writable:
            raise NotEvaluated("it is mounted read-only")

        require_own_volume(self._cluster, self._claim)
        for mount in writable:
            if self._file(mount).write(seq, payload) is WriteOutcome.OK:
                self._written.append(mount)
                return WriteOutcome.OK
        raise NotEvaluated("its containers lack sh and sync, or may not write to it")

    def read(self) -> list[Record]:
        mounts = self._mounts() or self._successors()
        if not mounts:
            if self._is_deleted():
                return []
            raise NotEvaluated("no running container mounts it afterwards")

        # The version may mount several folders of the claim, and only some containers may have a shell.
        folders: dict[str, list[Record]] = {}
        for mount in mounts:
            if mount.sub_path not in folders:
                with ApiError.suppress(500):  # the command could not be started
                    folders[mount.sub_path] = self._file(mount).read()

        records = {record for found in folders.values() for record in found}
        has_unread_folder = any(mount.sub_path not in folders for mount in mounts)
        if has_unread_folder and len(records) < len(self._written):
            raise NotEvaluated("sh cannot be started in its containers afterwards")
        return list(records)

    def explain_loss(self) -> Reason:
        if self._is_deleted():
            return Reason("the claim was deleted", "claim-deleted", _KEEP_MOUNT)

        written = self._written[-1]
        sub_paths = [mount.sub_path for mount in self._mounts()]
        if not sub_paths:
            text = f"container {written.container} no longer has this claim at {written.path}"
            return Reason(text, "claim-abandoned", _KEEP_MOUNT)
        if written.sub_path not in sub_paths:
            text = f'the subPath of its mount changes from "{written.sub_path}" to "{sub_paths[0]}"'
            return Reason(text, "data-lost:sub-path", _KEEP_MOUNT)

        text = (
            f"a test file in {written.path} of container {written.container} was deleted or changed"
        )
        return Reason(text, "data-lost:files", _KEEP_FILES)

    def _is_deleted(self) -> bool:
        claim = self._cluster.resource("v1", CLAIM).find(self.key.name, self.key.namespace)
        return not claim or claim["metadata"]["uid"] != self._claim["metadata"]["uid"]

    def _file(self, mount: _Mount) -> FileStore:
        return FileStore(
            self._cluster.client,
            mount.pod,
            self.key.namespace,
            f"{mount.path}/{self._file_name}",
            container=mount.container,
            timeout=READ_TIMEOUT,
        )

    def _pods(self) -> list[Object]:
        pods = self._cluster.resource("v1", "Pod").list(self.key.namespace)
        return [pod for pod in pods if is_serving(pod) and pod["spec"]["restartPolicy"] == "Always"]

    def _mounts(self) -> list[_Mount]:
        mounts = []
        for pod in self._pods():
            for volume in pod["spec"].get("volumes") or ():
                if claim_of(volume) == self.key.name:
                    mounts += _mounts_of(pod, volume)
        return mounts

    def _successors(self) -> list[_Mount]:
        """Returns the same path in the container that replaced the writer. The data may have been copied there."""
        written = self._written[-1]
        pods = [pod for pod in self._pods() if _replica(pod) == written.replica]
        for pod in pods:
            if any(spec["name"] == written.container for spec in pod["spec"]["containers"]):
                return [replace(written, pod=name_of(pod))]
        return []


def _mounts_of(pod: Object, volume: Object) -> list[_Mount]:
    mounts = []
    for container in pod["spec"]["containers"]:
        for entry in container.get("volumeMounts") or ():
            if entry["name"] != volume["name"]:
                continue

            mount = _Mount(
                pod=name_of(pod),
                replica=_replica(pod),
                container=container["name"],
                path=entry["mountPath"],
                sub_path=entry.get("subPath") or entry.get("subPathExpr", ""),
                is_read_only=bool(
                    entry.get("readOnly") or volume["persistentVolumeClaim"].get("readOnly")
                ),
            )
            mounts.append(mount)
    return mounts


def _replica(pod: Object) -> str:
    owner = owner_of(pod)
    if owner.get("kind") != "ReplicaSet":
        return name_of(pod)
    return without_template_hash(owner["name"], pod) + "-"  # no pod has such a name
