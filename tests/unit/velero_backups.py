"""Backups of Velero, and plans for them, as the unit tests have them."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.systems.velero import modifiers
from pytest_k8sha.systems.velero.archive import Stored
from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan

DAY = 86400.0


RECLAIM = "persistentVolumeReclaimPolicy"


CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": "mysql-0", "namespace": "shop", "labels": {"tier": "gold", "test": "yes"}},
    "spec": {"storageClassName": "standard", "resources": {"requests": {"storage": "1Gi"}}},
}


BINDING = {
    "apiVersion": "rbac.authorization.k8s.io/v1",
    "kind": "ClusterRoleBinding",
    "metadata": {"name": "b"},
    "subjects": [
        {"kind": "ServiceAccount", "name": "s", "namespace": "shop"},
        {"kind": "User", "name": "u"},
    ],
}


def rules(text: str, folder: Path) -> modifiers.Modifiers:
    path = folder / "modifiers.yaml"
    path.write_text(f"version: v1\nresourceModifierRules:\n{text}")
    return modifiers.load(path)


def stored(
    *objects: dict[str, Any],
    hooks: dict[str, int] | None = None,
    spec: dict[str, Any] | None = None,
) -> Stored:
    about = {"status": {"hookStatus": hooks or {}}, "spec": spec or {}}
    words = {"PersistentVolumeClaim": "persistentvolumeclaims", "Pod": "pods", "Job": "jobs.batch"}
    found = {Key.of(obj): obj for obj in objects}
    return Stored("b", found, about, {key: words.get(key.kind, key.kind.lower()) for key in found})


def wanted(**more: Any) -> VeleroPlan:
    return VeleroPlan.model_validate(
        {"store": {"name": "s", "bucket": "b"}, "namespaces": ["shop"], **more}
    )
