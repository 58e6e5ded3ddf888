"""Disks and snapshots that a storage system made for a run: they go with their objects, whatever their class says.

A class with the policy *Retain* keeps them, and their run could not be found later.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.errors import ApiError
from pytest_k8sha.kube.resources import Resource

if TYPE_CHECKING:
    from collections.abc import Mapping

    from pytest_k8sha.kube.discovery import Requests


class ProvisionedResource(NamedTuple):
    """What a storage system makes for an object: its kind, where the object names it, and what says if it stays."""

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
        SNAPSHOTS, "volumesnapshotcontents", "status", "boundVolumeSnapshotContentName", "deletionPolicy"
    ),
}
"""By group and resource of the object."""


def release(client: Requests, group: str, plural: str, obj: Mapping[str, Any]) -> None:
    """To be called before a claim or a snapshot of the run is deleted; of other kinds there is nothing to do.

    Only what was made for this very object is touched: its name ends with the object's uid then. Any other volume could
    be a user's. Where this identity may not see it, it is left to its class. Raises `ApiError` and `TransportError`.
    """
    provisioned = MADE.get((group, plural))
    name = str((obj.get(provisioned.part) or {}).get(provisioned.name) or "") if provisioned else ""
    kind = client.discovery.by_plural(provisioned.group, provisioned.plural) if provisioned else None
    if provisioned is None or kind is None or not name.endswith(obj["metadata"]["uid"]):
        return
    resource = Resource(client, kind)
    try:
        volume = resource.find(name)
    except ApiError as error:
        if error.status != 403:
            raise
        return
    if volume and volume["spec"].get(provisioned.policy) != "Delete":
        client.guard.own.add((provisioned.group, provisioned.plural, name))
        resource.patch(name, {"spec": {provisioned.policy: "Delete"}})


def release_all(client: Requests, namespace: str) -> None:
    """The same for each claim and snapshot of a namespace that is about to be deleted. Where this identity may not list
    them, the run has made none."""
    for group, plural in MADE:
        kind = client.discovery.by_plural(group, plural)
        try:
            objects = Resource(client, kind).list(namespace) if kind else []
        except ApiError as error:
            if error.status not in {403, 404}:
                raise
            continue
        for obj in objects:
            release(client, group, plural, obj)
