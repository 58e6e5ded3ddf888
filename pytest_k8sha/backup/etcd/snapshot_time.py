"""When a snapshot was taken, by what it holds: the control plane renews Leases all the time, and etcd keeps them.

The name and the date of a file say when it was written or copied; only its content says how old the data are.
"""

from __future__ import annotations

import json
import re
from contextlib import suppress
from datetime import datetime
from typing import TYPE_CHECKING

from pytest_k8sha.errors import Inconclusive
from pytest_k8sha.kube import protobuf
from pytest_k8sha.probes.interval import Interval

if TYPE_CHECKING:
    from collections.abc import Mapping

    from pytest_k8sha.kube.etcd import KeyValue

RENEWED = 10.0
"""Seconds between two renewals of an API server's Lease; the data may be that much younger than the newest one."""

_OWN = re.compile(rb".*/leases/kube-system/(apiserver-[^/]+|kube-controller-manager|kube-scheduler)", re.DOTALL)
"""The keys of the control plane's own Leases. Others write theirs into kube-system as well, by clocks of their own."""

_UID = re.compile(rb"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")

_ENCRYPTED = b"k8s:enc:"
"""What begins an object that an API server stored encrypted, by whatever provider (``value.PrefixTransformer``)."""
_SPEC, _RENEW_TIME, _SECONDS, _NANOS = 2, 4, 1, 2
"""Field numbers: ``Lease.spec``, ``LeaseSpec.renewTime``, ``Timestamp.seconds`` and ``.nanos``."""


def moment(content: Mapping[bytes, KeyValue]) -> Interval:
    """When the content was the newest, in seconds since the epoch. Raises `Inconclusive` where no Lease tells.

    Only the control plane's own Leases tell it, by its clock: one node or operator whose clock is ahead would make an
    old snapshot young.
    """
    renewed = [
        seconds for key, key_value in content.items() if _OWN.fullmatch(key) and (seconds := _renewed(key_value.value))
    ]
    if not renewed:
        raise Inconclusive("no Lease of a control plane can be read in the snapshot, so nothing says how old it is")
    newest = max(renewed)
    return Interval(newest, newest + RENEWED)


def uid_of(content: Mapping[bytes, KeyValue], uid: str) -> bool:
    """Whether this is the content of the cluster whose namespace kube-system has this uid. Raises `Inconclusive` for
    an empty one, which every content holds, and where namespaces are encrypted at rest."""
    if not uid:
        raise Inconclusive("the cluster does not tell the uid of kube-system, so nothing says whose the snapshot is")
    namespaces = [key_value.value for key, key_value in content.items() if key.endswith(b"/namespaces/kube-system")]
    if any(value.startswith(_ENCRYPTED) for value in namespaces):
        raise Inconclusive(
            "the snapshot has its namespaces encrypted, so nothing says whose it is",
            remedy="if you know, say so: etcd.foreign: true in the restore plan",
        )
    return any(uid.encode() in value for value in namespaces)


def uids(content: Mapping[bytes, KeyValue]) -> list[str]:
    """What the namespace kube-system of this content has for a uid; nothing where namespaces are encrypted at rest."""
    values = [key_value.value for key, key_value in content.items() if key.endswith(b"/namespaces/kube-system")]
    return [uid.decode() for value in values if not value.startswith(_ENCRYPTED) for uid in _UID.findall(value)]


def _renewed(value: bytes) -> float | None:
    """The ``renewTime`` of a stored Lease; None where it has none or cannot be read."""
    with suppress(ValueError, KeyError, TypeError, IndexError):
        if not value.startswith(protobuf.MAGIC):
            return datetime.fromisoformat(json.loads(value)["spec"]["renewTime"]).timestamp()
        seconds, nanos = (protobuf.integer(value, _SPEC, _RENEW_TIME, field) for field in (_SECONDS, _NANOS))
        return seconds + nanos / 1e9 or None
    return None
