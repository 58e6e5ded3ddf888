"""Predicts whether the backups of a template copy the volume of a claim that they include.

Velero decides in this order (``internal/volumehelper``): the first matching rule of a resource policy, then File System
Backup, and then a snapshot. It does not fall back to a snapshot if File System Backup cannot copy the volume.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.core.kubernetes.containers import volume_mounts
from pytest_k8sha.extension import annotations_of, labels_of, name_of, value_at
from pytest_k8sha.models.backups.objects import REDACTED, is_redacted
from pytest_k8sha.models.backups.tools import OUTSIDE, State
from pytest_k8sha.systems.velero.template import LEFT_OUT

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects
    from pytest_k8sha.systems.velero.installation import Installation
    from pytest_k8sha.systems.velero.template import Choice

OPT_IN = "backup.velero.io/backup-volumes"
OPT_OUT = "backup.velero.io/backup-volumes-excludes"
SNAPSHOT_CLASS = "velero.io/csi-volumesnapshot-class"
_DEFAULT_CLASS = "snapshot.storage.kubernetes.io/is-default-class"

_DISKS = {
    "aws": re.compile(r"awsElasticBlockStore|ebs\.csi\.aws\.com"),
    "azure": re.compile(r"azureDisk|disk\.csi\.azure\.com"),
    "gcp": re.compile(r"gcePersistentDisk|pd\.csi\.storage\.gke\.io|gcp\.csi\.confidential\.cloud"),
}
"""The volume sources and CSI drivers of which the plugin of each provider takes snapshots."""

_INSTALL_AGENT = (
    "install Velero's node agent (--use-node-agent, or deployNodeAgent: true in its Helm chart)"
)
_DUMP_OR_MOVE = (
    f"dump the data to {OUTSIDE} with a CronJob, or move it to a CSI volume with a file system"
)


class Method(NamedTuple):
    """What happens to a volume. ``reason`` continues a sentence whose subject is the Schedule."""

    state: State
    reason: str
    remedy: str = ""


COPIES_FILES = Method(State.COVERED, "copies the files of the volume")
TAKES_CSI_SNAPSHOTS = Method(State.COVERED, "takes CSI snapshots of the volume")
MOVES_SNAPSHOTS = Method(State.COVERED, "moves the data of CSI snapshots of the volume")


class VolumeMethods:
    """The ways in which one Schedule copies volumes. ``name`` is how remedies refer to it."""

    def __init__(
        self, velero: Installation, name: str, template: Mapping[str, Any], choice: Choice
    ) -> None:
        self.velero = velero
        self.name = name
        self.template = template
        self.choice = choice

        # None if neither the template nor a known server decides.
        self.copies_by_default = template.get("defaultVolumesToRestic") or template.get(
            "defaultVolumesToFsBackup"
        )
        if self.copies_by_default is None:
            self.copies_by_default = velero.is_enabled("default-volumes-to-fs-backup")

    def of(self, claim: Claim) -> Method:
        if claim.volume is None:
            return Method(State.UNKNOWN, "includes the claim, which has no volume yet")

        action = self.choice.action(claim.obj, claim.volume)
        if action == "skip":
            remedy = f"change the rule that skips the volume in the resource policy of {self.name}"
            return Method(State.EXCLUDED, "skips the volume by its resource policy", remedy)
        if action == "custom":
            return Method(State.UNKNOWN, "leaves the volume to a plugin")
        if action == "fs-backup":
            return self._files(claim, claim.volume, claim.pods)
        if action == "snapshot":
            return self._snapshot(claim, claim.volume)

        return self._without_policy(claim, claim.volume)

    def _without_policy(self, claim: Claim, volume: Object) -> Method:
        annotations = [
            annotations_of(pod).get(key) for pod in claim.pods for key in (OPT_IN, OPT_OUT)
        ]
        if is_redacted(annotations):
            return Method(State.UNKNOWN, f"reads annotations of the pods that {REDACTED}")

        if self.copies_by_default:
            pods = [pod for pod in claim.pods if not _names_volume(pod, OPT_OUT, claim)]
        else:
            pods = [pod for pod in claim.pods if _names_volume(pod, OPT_IN, claim)]
        if pods:
            return self._files(claim, volume, pods)

        if self.template.get("snapshotVolumes") is False:
            method = self._no_snapshot(claim, volume, "has snapshotVolumes: false")
        else:
            method = self._snapshot(claim, volume)

        if method.state is State.NO_DATA and self.copies_by_default is None:
            reason = "may use File System Backup by default; the Velero server was not found"
            return Method(State.UNKNOWN, reason)
        return method

    def _files(self, claim: Claim, volume: Object, pods: list[Object]) -> Method:
        """Judges File System Backup, which reads the volume through one of these pods."""
        limit = file_backup_limit(volume)
        if limit:
            remedy = f"{limit} needs another method: {_DUMP_OR_MOVE}"
            return Method(State.NO_DATA, f"uses File System Backup, which skips {limit}", remedy)
        if not self.velero.has_node_agent:
            reason = "uses File System Backup, but Velero has no node agent"
            return Method(State.NO_DATA, reason, _INSTALL_AGENT)

        included = [pod for pod in pods if self._includes(pod)]
        if pods and not included:
            reason = "uses File System Backup, but leaves out the pods that mount the volume"
            remedy = f"make the resources and label selectors of {self.name} include the pods"
            if all(labels_of(pod).get(LEFT_OUT) == "true" for pod in pods):
                remedy = f"remove the label {LEFT_OUT} from the pod template"
            return Method(State.NO_DATA, reason, remedy)

        running = [pod for pod in included if value_at(pod, "status.phase") == "Running"]
        if not running:
            reason = (
                "uses File System Backup, which needs a running pod, and none mounts the volume"
            )
            return Method(State.UNKNOWN, reason)
        if not any(_is_mounted(pod, claim) for pod in running):
            reason = "uses File System Backup, which skips a volume that no container mounts"
            remedy = (
                "mount the volume in one of spec.containers, because Velero ignores native sidecars"
            )
            return Method(State.NO_DATA, reason, remedy)
        if not any(pod["spec"].get("nodeName") in self.velero.agent_nodes for pod in running):
            reason = "uses File System Backup, but the node of the pod has no node agent"
            remedy = "give the DaemonSet node-agent the tolerations and node selector to run on that node"
            return Method(State.NO_DATA, reason, remedy)

        return COPIES_FILES

    def _includes(self, pod: Object) -> bool:
        labels = labels_of(pod)
        return labels.get(LEFT_OUT) != "true" and self.choice.takes("pods", labels)

    def _snapshot(self, claim: Claim, volume: Object) -> Method:
        driver = value_at(volume, "spec.csi.driver")
        features = self.velero.flag("features")
        if driver and features is None:
            return Method(State.UNKNOWN, "may take CSI snapshots; the Velero server was not found")
        if driver and is_redacted(features):
            return Method(State.UNKNOWN, f"depends on features of the server that {REDACTED}")

        if driver and "EnableCSI" in str(features).split(","):
            return self._csi_snapshot(claim, driver)
        return self._provider_snapshot(claim, volume)

    def _csi_snapshot(self, claim: Claim, driver: str) -> Method:
        all_classes = self.velero.objects.list("snapshot.storage.k8s.io", "VolumeSnapshotClass")
        classes = [obj for obj in all_classes if obj.get("driver") == driver]
        if not classes:
            reason = f"takes CSI snapshots, but the driver {driver} has no VolumeSnapshotClass"
            agent = "" if self.velero.has_node_agent else ", which needs Velero's node agent"
            remedy = (
                f"if {driver} supports snapshots, create a VolumeSnapshotClass for it with the label "
                f"{SNAPSHOT_CLASS}=true, and use snapshotMoveData{agent}; otherwise {self._use_files(claim)}"
            )
            return Method(State.NO_DATA, reason, remedy)

        # Annotations of the claim or the Schedule can name a class too.
        if len(classes) > 1 and not any(map(_is_preferred, classes)):
            reason = f"takes CSI snapshots, and no class of {driver} has the label {SNAPSHOT_CLASS}"
            return Method(State.UNKNOWN, reason)

        moves_data = self.template.get("snapshotMoveData")
        if moves_data is None:
            moves_data = self.velero.is_enabled("default-snapshot-move-data")
        if moves_data and not self.velero.has_node_agent:
            reason = "moves snapshot data, but Velero has no node agent"
            return Method(State.NO_DATA, reason, _INSTALL_AGENT)

        return MOVES_SNAPSHOTS if moves_data else TAKES_CSI_SNAPSHOTS

    def _provider_snapshot(self, claim: Claim, volume: Object) -> Method:
        """Judges the snapshots that the plugin of a VolumeSnapshotLocation takes of a PersistentVolume."""
        if labels_of(volume).get(LEFT_OUT) == "true":
            remedy = f"remove the label {LEFT_OUT} from the PersistentVolume"
            return Method(
                State.EXCLUDED, f"skips the volume, which has the label {LEFT_OUT}", remedy
            )
        if self._excludes_volumes():
            reason = "leaves out PersistentVolumes, and so takes no snapshots of them"
            remedy = f"make the resource filters of {self.name} include persistentvolumes"
            if self.template.get("includeClusterResources") is False:  # it overrides the filters
                remedy = f"remove spec.template.includeClusterResources from {self.name}"
            return Method(State.NO_DATA, reason, remedy)

        locations = self.velero.snapshot_locations
        if not locations:
            return self._no_snapshot(claim, volume, "has no VolumeSnapshotLocation")

        providers = {
            str(value_at(obj, "spec.provider")).removeprefix("velero.io/") for obj in locations
        }
        if is_redacted(providers):
            return Method(State.UNKNOWN, f"uses snapshot providers that {REDACTED}")

        sources = [*volume["spec"], value_at(volume, "spec.csi.driver") or ""]
        for provider in providers & _DISKS.keys():
            if any(map(_DISKS[provider].fullmatch, sources)):
                return Method(State.COVERED, f"takes snapshots of the volume with {provider}")

        # Later versions of the plugin for AWS may know further drivers of EBS, such as that of EKS Auto Mode.
        is_other_ebs = "aws" in providers and sources[-1].startswith("ebs.")
        if is_other_ebs or providers - _DISKS.keys():
            names = ", ".join(sorted(map(name_of, locations)))
            reason = f"may take snapshots with the plugin of VolumeSnapshotLocation {names}"
            return Method(State.UNKNOWN, reason)

        return self._no_snapshot(claim, volume, "has no snapshot provider for this type of volume")

    def _excludes_volumes(self) -> bool:
        """Whether the template leaves out the PersistentVolumes of the claims that it includes."""
        cluster_resources = self.template.get("includeClusterResources")
        if cluster_resources is False:
            return True

        def lists_volumes(field: str) -> bool:
            patterns = self.template.get(field) or []
            names = ("persistentvolumes", "persistentvolume", "pv")
            return any(fnmatchcase(name, pattern.lower()) for name in names for pattern in patterns)

        if lists_volumes("excludedResources") or lists_volumes("excludedClusterScopedResources"):
            return True

        has_list = bool(self.template.get("includedResources"))
        return cluster_resources is None and has_list and not lists_volumes("includedResources")

    def _no_snapshot(self, claim: Claim, volume: Object, why: str) -> Method:
        """Returns the result for a volume that gets no snapshot, and for which no pod uses File System Backup."""
        if self.copies_by_default and claim.pods:
            reason = f"{why}, and the annotation {OPT_OUT} of the pods names the volume"
            remedy = f"remove the volume from the annotation {OPT_OUT} in the pod template"
            return Method(State.EXCLUDED, reason, remedy)
        if not claim.pods:
            reason = f"{why}, and File System Backup needs a pod that mounts the volume"
            if value_at(volume, "spec.csi.driver"):
                step = f"use CSI snapshots and snapshotMoveData in {self.name}"
            else:
                step = "run a pod that mounts the claim, for File System Backup"
            remedy = f"{step}, or delete the claim if it is not needed"
            return Method(State.NO_DATA, reason, remedy)

        limit = file_backup_limit(volume)
        if limit:
            reason = f"{why}, and File System Backup skips {limit}"
            return Method(State.NO_DATA, reason, _DUMP_OR_MOVE)

        reason = f"{why}, and no pod names the volume in the annotation {OPT_IN}"
        return Method(State.NO_DATA, reason, self._use_files(claim))

    def _use_files(self, claim: Claim) -> str:
        """Returns the remedy that turns on File System Backup for one claim, and for no other volume."""
        volume_name = claim.volume_name_in(claim.pods[0]) if claim.pods else "its name"
        remedy = f"add {volume_name} to the annotation {OPT_IN} in the pod template, which restarts the pods"
        if self.copies_by_default:
            remedy = f"remove the volume from the annotation {OPT_OUT} in the pod template"
        return remedy if self.velero.has_node_agent else f"{_INSTALL_AGENT}, and {remedy}"


def _names_volume(pod: Object, annotation: str, claim: Claim) -> bool:
    return claim.volume_name_in(pod) in annotations_of(pod).get(annotation, "").split(",")


def _is_mounted(pod: Object, claim: Claim) -> bool:
    name = claim.volume_name_in(pod)
    mounts = volume_mounts(pod["spec"]["containers"])
    return any(mount["name"] == name for mount in mounts)


def file_backup_limit(volume: Object) -> str:
    """Names the type of a volume that File System Backup cannot read. Empty for any other."""
    if "hostPath" in volume["spec"]:
        return "a hostPath volume"
    if volume["spec"].get("volumeMode") == "Block":
        return "a block volume"
    return ""


def snapshot_class_of(objects: ClusterObjects, claim: Claim, schedule: Object) -> str:
    """Returns the VolumeSnapshotClass that an annotation or a label chooses for a claim. Empty if none does."""
    driver = value_at(claim.volume, "spec.csi.driver")
    named = annotations_of(claim.obj).get(SNAPSHOT_CLASS) or annotations_of(schedule).get(
        f"{SNAPSHOT_CLASS}_{driver}"
    )
    if named:
        return named

    for obj in objects.list("snapshot.storage.k8s.io", "VolumeSnapshotClass"):
        if obj.get("driver") == driver and SNAPSHOT_CLASS in labels_of(obj):
            return name_of(obj)
    return ""


def _is_preferred(snapshot_class: Object) -> bool:
    has_label = SNAPSHOT_CLASS in labels_of(snapshot_class)
    return has_label or _DEFAULT_CLASS in annotations_of(snapshot_class)
