"""Builds the objects of the tests of restores."""

from __future__ import annotations

from pathlib import Path

from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.experiments.backups.manifests.backup import Backup
from pytest_k8sha.experiments.backups.manifests.restore import ManifestRestore
from pytest_k8sha.experiments.backups.restore.destination import Destination
from pytest_k8sha.experiments.backups.restore.driver import Restore

ZONE = "topology.kubernetes.io/zone"
NAMESPACE = "depot"


def manifest(kind, name, api="v1", *, namespaced=True, **fields):
    metadata = {"name": name, "namespace": NAMESPACE} if namespaced else {"name": name}
    return {"apiVersion": api, "kind": kind, "metadata": metadata, **fields}


def namespace():
    return manifest("Namespace", NAMESPACE, namespaced=False)


def storage_class(name, provisioner):
    fields = {"provisioner": provisioner, "volumeBindingMode": "WaitForFirstConsumer"}
    return manifest("StorageClass", name, "storage.k8s.io/v1", namespaced=False, **fields)


def volume(name, node_labels=None, **fields):
    spec = {"capacity": {"storage": "1Mi"}, "accessModes": ["ReadWriteOnce"]}
    spec["hostPath"] = {"path": f"/var/{NAMESPACE}/{name}", "type": "DirectoryOrCreate"}
    if node_labels:
        required = [{"key": k, "operator": "In", "values": [v]} for k, v in node_labels.items()]
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [{"matchExpressions": required}]}}
    return manifest("PersistentVolume", name, namespaced=False, spec=spec | fields)


def claim(name, **fields):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    return manifest("PersistentVolumeClaim", name, spec=spec | fields)


def workload(name, *, kind="Deployment", replicas=1, claims=(), container=None, **pod_fields):
    mounts = [{"name": claim, "mountPath": f"/{claim}"} for claim in claims]
    pod = {
        "containers": [
            {"name": "app", "image": "app:1", "volumeMounts": mounts, **(container or {})}
        ],
        "volumes": [{"name": c, "persistentVolumeClaim": {"claimName": c}} for c in claims],
        "terminationGracePeriodSeconds": 0,
    }
    template = {"metadata": {"labels": {"app": name}}, "spec": pod | pod_fields}
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template}
    if kind != "DaemonSet":
        spec["replicas"] = replicas
    return manifest(kind, name, "apps/v1", spec=spec)


def service(name):
    return manifest("Service", name, spec={"selector": {"app": name}, "ports": [{"port": 80}]})


def by_key(*objects):
    return {Key.of(obj): obj for obj in objects}


def backup_of(*objects):
    return Backup(Path("backup"), by_key(*objects))


def restore_manifests(backup, cluster, exemptions=None):
    """Returns the method and the restore, once that has run."""
    method = ManifestRestore(backup, cluster)
    return method, Restore(method, Destination(cluster), exemptions).run()


def results(findings):
    """Returns the cause code or else the verdict of each finding, by kind and name."""
    return {f"{f.object.kind} {f.object.name}": f.code or str(f.verdict) for f in findings}
