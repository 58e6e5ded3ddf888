"""A kind cluster of two nodes with CSI volumes that both nodes can attach.

The node plugin is tests/kind/csi/driver, and the volumes are folders of this machine. A thread does the work of the
provisioner and the attacher. The scheduler, the attach/detach controller and the kubelets are the real ones.
"""

from __future__ import annotations

import json
import os
import shutil
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.clusters.providers.kind.options import KindOptions
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes.polling import Poller
from tests.kind import kind_clusters

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.providers.kind.engine import Engine

DRIVER = "folders.k8sha.dev"
STORAGE = "storage.k8s.io/v1"
MOUNT = "/k8sha-disks"
LAG = 10
"""The number of writes by which a copy with ``replication: delayed`` is behind."""

INSTALL = f"""
mkdir -p /var/lib/kubelet/plugins/{DRIVER}
ln -s {MOUNT}/$1 /var/lib/kubelet/plugins/{DRIVER}/volumes
cat > /etc/systemd/system/csi-driver.service << END
[Service]
Environment=NODE=$1
ExecStart={MOUNT}/driver
Restart=always
[Install]
WantedBy=multi-user.target
END
systemctl enable --now csi-driver
"""


class Controller(Poller):
    """Provisions, attaches, copies and deletes volumes according to the parameters of their class.

    ``replication`` is ``synchronous`` (one folder for all nodes), ``delayed`` or ``none``. With ``detach: hangs``, a
    volume is detached only from a node that is ready.
    """

    def __init__(self, cluster: Cluster, disks: Path, nodes: list[str]) -> None:
        super().__init__("csi-controller")
        self._cluster, self._disks, self._nodes = cluster, disks, nodes
        self._volumes = cluster.resource("v1", "PersistentVolume")
        self._attachments = cluster.resource(STORAGE, "VolumeAttachment")

    def look(self) -> float:
        with suppress(RequestError):
            volumes = {name_of(v): v for v in self._volumes.list() if "csi" in v["spec"]}
            for claim in self._cluster.resource("v1", "PersistentVolumeClaim").list():
                provisioner = (
                    claim["metadata"]
                    .get("annotations", {})
                    .get("volume.kubernetes.io/storage-provisioner")
                )
                name = f"pvc-{claim['metadata']['uid']}"
                if provisioner == DRIVER and name not in volumes and not is_being_deleted(claim):
                    self._provision(name, claim)
            attachments = self._attachments.list()
            for attachment in attachments:
                if volume := volumes.get(attachment["spec"]["source"]["persistentVolumeName"]):
                    self._attach(attachment, volume["spec"]["csi"]["volumeAttributes"])
            in_use = {
                attachment["spec"]["source"]["persistentVolumeName"] for attachment in attachments
            }
            for name, volume in volumes.items():
                if volume["status"]["phase"] == "Released" and name not in in_use:
                    self._volumes.delete(name)
        return 0.5

    def _provision(self, name: str, claim: dict[str, Any]) -> None:
        parameters = self._cluster.resource(STORAGE, "StorageClass").get(
            claim["spec"]["storageClassName"]
        )["parameters"]
        for folder in (self._disks / node / name for node in self._nodes):
            if parameters["replication"] == "synchronous" and not folder.is_symlink():
                (self._disks / name).mkdir(exist_ok=True)
                folder.symlink_to(f"../{name}")
            folder.mkdir(exist_ok=True)
            folder.chmod(0o777)
        spec = {
            "accessModes": claim["spec"]["accessModes"],
            "capacity": claim["spec"]["resources"]["requests"],
            "claimRef": {key: claim["metadata"][key] for key in ("name", "namespace", "uid")},
            "csi": {"driver": DRIVER, "volumeHandle": name, "volumeAttributes": parameters},
            "persistentVolumeReclaimPolicy": "Delete",
            "storageClassName": claim["spec"]["storageClassName"],
        }
        metadata = {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": DRIVER}}
        self._volumes.create({"metadata": metadata, "spec": spec})

    def _attach(self, attachment: dict[str, Any], parameters: dict[str, str]) -> None:
        name, node = name_of(attachment), attachment["spec"]["nodeName"]
        if is_being_deleted(attachment):
            if parameters["detach"] != "hangs" or is_ready(
                self._cluster.resource("v1", "Node").get(node)
            ):
                self._attachments.patch(name, {"metadata": {"finalizers": None}})
        elif not attachment["status"]["attached"]:
            self._attachments.patch(name, {"metadata": {"finalizers": [f"{DRIVER}/attached"]}})
            self._attachments.patch(name, {"status": {"attached": True}}, subresource="status")
        elif parameters["replication"] == "delayed":
            volume = attachment["spec"]["source"]["persistentVolumeName"]
            source = self._disks / node / volume / "ledger"
            lines = source.read_text().split("\n\n")[:-LAG] if source.exists() else []
            for copy in (
                self._disks / other / volume / "ledger" for other in self._nodes if other != node
            ):
                copy.unlink(missing_ok=True)
                copy.write_text("\n\n".join(lines) + "\n")
                copy.chmod(0o666)


def _driver() -> str:
    done = processes.run(
        [kind_clusters.ROOT / "ci" / "install" / "csi", "driver"],
        timeout=900,
        check=False,
        env=dict(os.environ),
    )
    if done.code == 75:
        pytest.skip(done.stdout.strip())
    assert done.code == 0, done.stderr
    return f"{done.stdout.split()[-1]}/driver"


def order(images: kind_clusters.Images, folder: Path) -> str:
    """The spec of the cluster. Its probe image has a shell."""
    return images.order("east", config=folder / "kind.json", **{"probe-image": images.shell})


@contextmanager
def cluster_with_storage(
    engine: Engine, images: kind_clusters.Images, folder: Path
) -> Iterator[Cluster]:
    """Provides the cluster, without StorageClasses for the driver. Nothing of the driver's volumes may be left."""
    disks, config = folder / "disks", json.loads(KindOptions(nodes=2).configuration())
    disks.mkdir()
    shutil.copy(_driver(), disks)
    for node in config["nodes"]:
        node["extraMounts"] = [{"hostPath": str(disks), "containerPath": MOUNT}]
    (folder / "kind.json").write_text(json.dumps(config))
    with kind_clusters.fleet(folder, order(images, folder)) as fleet:
        cluster = fleet["east"]
        nodes = [name_of(node) for node in cluster.resource("v1", "Node").list()]
        spec = {"attachRequired": True, "fsGroupPolicy": "None"}
        cluster.resource(STORAGE, "CSIDriver").create({"metadata": {"name": DRIVER}, "spec": spec})
        for node in nodes:
            (disks / node).mkdir()
            engine.execute(node, "sh", "-ec", INSTALL, "sh", node)
        eventually(
            lambda: all(
                cluster.resource(STORAGE, "CSINode").get(node)["spec"].get("drivers")
                for node in nodes
            ),
            what="the driver is registered on each node",
            timeout=180,
        )
        with Controller(cluster, disks, nodes):
            yield cluster
