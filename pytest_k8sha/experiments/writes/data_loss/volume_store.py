"""A ledger store on a new volume of a StorageClass. Its pod is replaced on another node when its own node is lost."""

from __future__ import annotations

import copy
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.clusters import helper_pods, pod_ids
from pytest_k8sha.clusters.cleanup import volume_cleanup
from pytest_k8sha.clusters.kube.streaming.exec_session import ExecSession
from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated, RequestError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.experiments.connections.probing.probe_pods import (
    SECURITY,
    cannot_start,
    ensure_image,
)
from pytest_k8sha.experiments.probes.cluster_health.transition import lost_node_tolerations
from pytest_k8sha.experiments.tenant_pods import RESOURCES
from pytest_k8sha.experiments.writes.data_loss.writes import Record, WriteOutcome

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

START_TIMEOUT = 180.0
SIZE = "1Gi"
_LABEL = "k8sha.dev/ledger"
_FILE = "/data/ledger"
_APPEND = (
    'while read -r seq text; do printf "\\n%s %s .\\n" "$seq" "$text" >> "$1" && sync "$1" "${1%/*}"; '
    'echo "done $seq $?"; done'
)
"""Acknowledges each line after fsync. A line that a power loss cuts off lacks the final dot, and does not run into the
next line."""


class VolumeStore:
    """Appends each write to a file on the volume, in whichever pod is ready. For one writing thread."""

    def __init__(
        self, cluster: ConnectedCluster, namespace: str, storage_class: str, timeout: float
    ) -> None:
        self.name = nonce("ledger")
        self.namespace = namespace
        self.storage_class = storage_class
        self._cluster = cluster
        self._timeout = timeout
        self._session: ExecSession | None = None

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef("StorageClass", self.storage_class, api_version="storage.k8s.io/v1")

    def __str__(self) -> str:
        return str(self.ref)

    def pods(self) -> list[Object]:
        return self._cluster.resource("v1", "Pod").list(
            self.namespace, labels=f"{_LABEL}={self.name}"
        )

    def claim(self) -> Object:
        return self._cluster.resource("v1", "PersistentVolumeClaim").get(self.name, self.namespace)

    def write(self, seq: int, payload: bytes) -> WriteOutcome:
        try:
            if self._session is None:
                pod = next(filter(is_serving, self.pods()), None)
                if pod is None:
                    return WriteOutcome.FAIL  # nothing was sent

                command = ["sh", "-c", _APPEND, "sh", _FILE]
                self._session = ExecSession(
                    self._cluster.client,
                    name_of(pod),
                    self.namespace,
                    command,
                    timeout=self._timeout,
                )

            _, code = self._session.ask(
                b"%d %b\n" % (seq, payload), b"done %d " % seq, self._timeout
            )
        except RequestError:
            self.close()
            return WriteOutcome.INFO

        return WriteOutcome.OK if code == b"0" else WriteOutcome.INFO

    def read(self) -> list[Record]:
        """Returns the records on the volume.

        Raises `Inconclusive` if no pod can read the volume.
        """
        pod = next(filter(is_serving, self.pods()), None)
        if pod is None:
            raise Inconclusive(f"no ready pod has the volume of {self}")

        # A missing file is an empty store, but only if the volume itself can be listed.
        command = [
            "sh",
            "-c",
            'ls "${1%/*}" > /dev/null && { [ ! -e "$1" ] || cat "$1"; }',
            "sh",
            _FILE,
        ]
        done = execute(self._cluster.client, name_of(pod), self.namespace, command, timeout=60.0)
        if done.code:
            raise Inconclusive(
                f"pod {name_of(pod)} cannot read the volume of {self}: {done.stderr[:300]}"
            )
        return parse(done.stdout)

    def close(self) -> None:
        if self._session:
            self._session.close()
        self._session = None

    def events(self) -> str:
        """Returns the latest warnings about the claim and its pods."""
        events = self._cluster.resource("v1", "Event").list(self.namespace, fields="type=Warning")
        related = [
            event
            for event in events
            if event["involvedObject"].get("name", "").startswith(self.name)
        ]
        latest = {event.get("reason"): event.get("message", "")[:200] for event in related}
        return "; ".join(
            f"{reason}: {text}" for reason, text in latest.items() if reason != "NodeNotReady"
        )


def parse(text: str) -> list[Record]:
    """Returns the records of the complete lines of a ledger file."""
    lines = (
        line.removesuffix(" .").partition(" ") for line in text.split("\n") if line.endswith(" .")
    )
    return [
        Record(int(seq) if seq.isascii() and seq.isdigit() else None, payload.encode())
        for seq, _, payload in lines
    ]


@contextmanager
def volume_store(
    cluster: ConnectedCluster, namespace: str, storage_class: str, node: str, timeout: float = 5.0
) -> Iterator[VolumeStore]:
    """Creates a claim and a ReplicaSet in a namespace of the run, and waits until the pod is ready on ``node``.

    The pod does not tolerate a lost node and has no grace period, so Kubernetes replaces it as soon as it notices the
    loss. Raises `NotEvaluated` if the claim would take an existing volume or the image cannot run, and `Inconclusive`
    if the pod does not start.
    """
    for volume in cluster.resource("v1", "PersistentVolume").list():
        is_of_class = volume["spec"].get("storageClassName") == storage_class
        if is_of_class and not volume["spec"].get("claimRef"):
            raise NotEvaluated(
                f"a test claim would take the existing PersistentVolume {name_of(volume)}"
            )

    store = VolumeStore(cluster, namespace, storage_class, timeout)
    image = ensure_image(cluster)
    claims = cluster.resource("v1", "PersistentVolumeClaim")
    replica_sets = cluster.resource("apps/v1", "ReplicaSet")
    size = {"requests": {"storage": SIZE}}
    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": storage_class, "resources": size}
    claims.create({"metadata": {"name": store.name}, "spec": spec}, namespace)
    try:
        replica_sets.create(_replica_set(cluster, store.name, image, node), namespace)
        helper_pods.wait_for_selected(
            cluster,
            [namespace],
            f"{_LABEL}={store.name}",
            count=1,
            what=f"a pod with a volume of {store} is ready",
            timeout=START_TIMEOUT,
            interval=0.3,
            start_error=lambda _, reason: cannot_start(
                image, f"it needs `sh`, `sleep` and `sync`; {reason}"
            ),
            timeout_error=lambda error, _: Inconclusive(
                f"no pod started on {node}: {store.events() or error.last}"
            ),
        )

        # The replacement must start on another node. A ReplicaSet applies a new template only to new pods.
        template = {"spec": {"affinity": _affinity("NotIn", node)}}
        replica_sets.patch(store.name, {"spec": {"template": template}}, namespace)
        yield store
    finally:
        store.close()
        replica_sets.delete(store.name, namespace, missing_ok=True)
        with ApiError.suppress(404):
            volume_cleanup.release(cluster.client, "", "persistentvolumeclaims", store.claim())
            claims.delete(store.name, namespace)


def _affinity(operator: str, node: str) -> Object:
    terms = [{"matchFields": [{"key": "metadata.name", "operator": operator, "values": [node]}]}]
    return {
        "nodeAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}
        }
    }


def pod_with_volume(claim: str, container: Object, path: str, group: object) -> Object:
    """Returns the spec of a pod whose unprivileged container mounts a claim. ``container`` says what it runs."""
    main = {
        "name": "main",
        **container,
        "imagePullPolicy": "IfNotPresent",
        "securityContext": copy.deepcopy(SECURITY),
        "resources": copy.deepcopy(dict(RESOURCES)),
        "volumeMounts": [{"name": "data", "mountPath": path}],
    }
    return {
        "automountServiceAccountToken": False,
        "terminationGracePeriodSeconds": 0,
        "securityContext": {"fsGroup": group},
        "containers": [main],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}],
    }


def _replica_set(cluster: ConnectedCluster, name: str, image: str, node: str) -> Object:
    container = {"image": image, "command": ["sh", "-c", "exec sleep 86400"]}
    pod = pod_with_volume(name, container, "/data", SECURITY["runAsUser"])
    pod |= {"affinity": _affinity("In", node), "tolerations": lost_node_tolerations(0)}
    template = {"metadata": {"labels": {_LABEL: name}}, "spec": pod_ids.admissible(pod, cluster)}
    return {
        "metadata": {"name": name},
        "spec": {"selector": {"matchLabels": {_LABEL: name}}, "template": template},
    }
