"""Finds volumes whose in-tree plugin the target version does not have."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.whatif.upgrade.plan import STORAGE, WORKLOADS, Upgrade

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_REMOVED = {
    "photonPersistentDisk": 16,
    "scaleIO": 22,
    "flocker": 25,
    "quobyte": 25,
    "storageos": 25,
    "glusterfs": 26,
    "cephfs": 31,
    "rbd": 31,
    "gitRepo": 33,
}
"""The first minor version without each type, from ``pkg/api/pod/warnings.go`` of Kubernetes. A feature gate can enable
gitRepo until 1.35."""
_PROVISIONERS = {f"kubernetes.io/{name.lower()}": name for name in _REMOVED}


def removed(upgrade: Upgrade) -> Iterator[Finding]:
    """Yields the objects that use a volume type that the target version does not support."""
    count = 0
    for obj in upgrade.specifications():
        names = sorted(
            name for name in _types(obj) & _REMOVED.keys() if _REMOVED[name] <= upgrade.target
        )
        count += not names
        for name in names:
            text = f"it uses the volume type {name}, which is unsupported from 1.{_REMOVED[name]}"
            remedy = (
                "clone the repository into an emptyDir with an init container"
                if name == "gitRepo"
                else ""
            )
            yield Finding.failed(obj, text, remedy=remedy, code=f"removed-volume-type:{name}")

    yield from upgrade.unread((*WORKLOADS, *STORAGE))
    if count:
        yield Finding.passed(f"{count} objects", "they use no removed volume type")


def _types(obj: Object) -> set[str]:
    """Returns the volume types that an object uses, among other field names."""
    if obj["kind"] == "PersistentVolume":
        return set(obj.get("spec") or ())
    if obj["kind"] == "StorageClass":
        return {_PROVISIONERS.get(obj.get("provisioner", ""), "")}

    types: set[str] = set()
    for spec in (obj.get("spec"), pod_spec_of(obj)):
        volumes = value_at(spec, "volumes")
        if not isinstance(volumes, list):  # a custom resource may have anything there
            continue

        for volume in volumes:
            if isinstance(volume, dict):
                types.update(volume)
    return types
