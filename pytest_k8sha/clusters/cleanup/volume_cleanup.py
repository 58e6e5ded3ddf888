"""Deletes the disks and snapshots that a storage system provisioned for a run, regardless of their class's retention
policy.

A class with the policy *Retain* would keep them, and they could not be traced to their run later.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.clusters.kube.resources import Resource
from pytest_k8sha.core.errors import ApiError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Requests


class ProvisionedResource(NamedTuple):
    """A resource that is provisioned for an object, such as the PersistentVolume of a claim.

    The object names it in the field ``name`` of its ``part``, which is spec or status. ``policy``
    is the field of the resource's spec that holds its retention policy.
    """

    group: str
    plural: str
    part: str
    name: str
    policy: str


SNAPSHOTS = "snapshot.storage.k8s.io"
MADE = {
    ("", "persistentvolumeclaims"): ProvisionedResource(
        "", "persistentvolumes", "spec", "volumeName", "persistentVolumeReclaimPolicy"
    ),
    (SNAPSHOTS, "volumesnapshots"): ProvisionedResource(
        SNAPSHOTS,
        "volumesnapshotcontents",
        "status",
        "boundVolumeSnapshotContentName",
        "deletionPolicy",
    ),
}
"""The provisioned resource for each API group and resource type."""


def release(client: Requests, group: str, plural: str, obj: Mapping[str, Any]) -> None:
    """Sets the retention policy to *Delete*. Call this before deleting a claim or snapshot; other kinds are ignored.

    It changes only a resource that was provisioned for this object, whose name ends with the object's uid; any other
    volume could be a user's. Without permission to read it, the policy of its class applies. Raises `ApiError` and
    `TransportError`.
    """
    provisioned = MADE.get((group, plural))
    if provisioned is None:
        return

    name = str((obj.get(provisioned.part) or {}).get(provisioned.name) or "")
    kind = client.discovery.by_plural(provisioned.group, provisioned.plural)
    if kind is None or not name.endswith(obj["metadata"]["uid"]):
        return

    resource = Resource(client, kind)
    volume = None
    with ApiError.suppress(403):
        volume = resource.find(name)

    if volume and volume["spec"].get(provisioned.policy) != "Delete":
        client.guard.own.add((provisioned.group, provisioned.plural, name))
        resource.patch(name, {"spec": {provisioned.policy: "Delete"}})


def release_all(client: Requests, namespace: str) -> None:
    """Calls `release` for each claim and snapshot in a namespace that is about to be deleted. If this identity cannot
    list them, the run has created none."""
    for group, plural in MADE:
        kind = client.discovery.by_plural(group, plural)
        objects = []
        with ApiError.suppress(403, 404):
            objects = Resource(client, kind).list(namespace) if kind else []
        for obj in objects:
            release(client, group, plural, obj)
