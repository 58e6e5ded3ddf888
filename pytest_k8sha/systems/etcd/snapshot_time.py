"""Determines when a snapshot was taken from the Leases in it, which the control plane renews constantly.

A file's name and date show when it was written or copied. Only its content shows the age of the data.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import protobuf
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.extension import Inconclusive

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.etcd import KeyValue

LEASE_RENEW_INTERVAL = 10.0
"""Seconds between two renewals of an API server's Lease. The data may be this much newer than the newest Lease."""

_CONTROL_PLANE_LEASE = re.compile(
    rb".*/leases/kube-system/(apiserver-[^/]+|kube-controller-manager|kube-scheduler)", re.DOTALL
)
"""The keys of the control plane's Leases. Other components also write Leases to kube-system, using their own clocks."""

_UID = re.compile(rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")

_ENCRYPTED = b"k8s:enc:"
"""The prefix of an object that is encrypted at rest, for every provider (``value.PrefixTransformer``)."""
_SPEC, _RENEW_TIME, _SECONDS, _NANOS = 2, 4, 1, 2
"""Field numbers: ``Lease.spec``, ``LeaseSpec.renewTime``, ``Timestamp.seconds`` and ``.nanos``."""


def moment(content: Mapping[bytes, KeyValue]) -> Interval:
    """Returns when the snapshot was taken, in seconds since the epoch. Raises `Inconclusive` if no Lease can be read.

    Uses only the control plane's Leases: a node or operator whose clock is ahead would make an old snapshot look
    recent.
    """
    renewed = [
        seconds
        for key, entry in content.items()
        if _CONTROL_PLANE_LEASE.fullmatch(key) and (seconds := _renew_time(entry.value))
    ]
    if not renewed:
        raise Inconclusive(
            "no Lease of a control plane can be read in the snapshot, so its age is unknown"
        )
    newest = max(renewed)
    return Interval(newest, newest + LEASE_RENEW_INTERVAL)


def uid_of(content: Mapping[bytes, KeyValue], uid: str) -> bool:
    """Whether the content is from the cluster whose kube-system namespace has this UID. Raises `Inconclusive` for an
    empty UID, which would match any content, and if namespaces are encrypted at rest."""
    if not uid:
        problem = "the cluster does not report the uid of kube-system, so the origin of the snapshot is unknown"
        raise Inconclusive(problem)

    namespaces = _stored_kube_system(content)
    if any(value.startswith(_ENCRYPTED) for value in namespaces):
        problem = "the snapshot has its namespaces encrypted, so its origin is unknown"
        raise Inconclusive(
            problem, remedy="if you know its origin, set etcd.foreign: true in the restore plan"
        )

    return any(uid.encode() in value for value in namespaces)


def uids(content: Mapping[bytes, KeyValue]) -> list[str]:
    """Returns the UIDs found in the kube-system namespace of this content. Empty if namespaces are encrypted at
    rest."""
    found = []
    for value in _stored_kube_system(content):
        if not value.startswith(_ENCRYPTED):
            found += [uid.decode() for uid in _UID.findall(value)]
    return found


def _stored_kube_system(content: Mapping[bytes, KeyValue]) -> list[bytes]:
    """Returns the stored values of the namespace kube-system, under any key prefix."""
    return [
        entry.value for key, entry in content.items() if key.endswith(b"/namespaces/kube-system")
    ]


def _renew_time(value: bytes) -> float | None:
    """Returns the ``renewTime`` of a stored Lease, or None if it is missing or unreadable."""
    with suppress(ValueError, KeyError, TypeError, IndexError):
        if not value.startswith(protobuf.MAGIC):
            return seconds_of(json.loads(value)["spec"]["renewTime"])
        seconds, nanos = (
            protobuf.integer(value, _SPEC, _RENEW_TIME, field) for field in (_SECONDS, _NANOS)
        )
        return seconds + nanos / 1e9 or None
    return None
