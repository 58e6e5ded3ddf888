"""Writes objects directly to the etcd of a copy.

As in a restore of etcd, they keep their uid, status and age, and bypass admission: a pod that runs in the source must
also run in the copy, even if it would be rejected today. The API server decodes JSON as well as protobuf.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.twin.resources import GROUPS_WITHOUT_PREFIX
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.names import is_path_segment

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.etcd import Etcd
    from pytest_k8sha.core.kubernetes.objects import Object

# The resources whose etcd keys do not begin with their plural.
_PREFIXES = {
    "nodes": "minions",
    "services": "services/specs",
    "endpoints": "services/endpoints",
    "replicationcontrollers": "controllers",
    "ingresses.networking.k8s.io": "ingress",
}
_GO_ESCAPES = {character: f"\\u{ord(character):04x}" for character in "<>&\u2028\u2029"}
_MAX_OPERATIONS = 128
_MAX_BYTES = 1_000_000
"""With `_MAX_OPERATIONS`, within etcd's default limits for one transaction."""
_TIMEOUT = 60.0


class Store:
    """Writes and deletes objects in etcd. ``resource`` is a name such as ``pods`` or
    ``deployments.apps``.

    The objects of a transaction share a resourceVersion, and a watch that resumes among them misses
    the rest. Start watchers after a bulk write, or set ``batch``, the most objects in a
    transaction, to 1, which needs `Etcd.keep_alive`.
    """

    def __init__(self, etcd: Etcd, batch: int = _MAX_OPERATIONS) -> None:
        self._etcd = etcd
        self._batch = batch

    def put(self, resource: str, objects: Iterable[Object]) -> None:
        """Creates or replaces the objects, in the given order."""
        self._send(
            {"request_put": {"key": _key(resource, obj), "value": _value(obj)}} for obj in objects
        )

    def delete(self, resource: str, objects: Iterable[Object]) -> None:
        self._send({"request_delete_range": {"key": _key(resource, obj)}} for obj in objects)

    def replace(self, resource: str, objects: Iterable[Object]) -> None:
        """Deletes all objects of the resource, and then writes these."""
        # "0" is the character after "/", so this range has every key below the prefix.
        key, end = (
            base64.b64encode(f"{_prefix(resource)}{last}".encode()).decode() for last in "/0"
        )
        self._send([{"request_delete_range": {"key": key, "range_end": end}}])
        self.put(resource, objects)

    def put_keys(self, values: Mapping[bytes, bytes]) -> None:
        """Writes values as they were read from etcd."""
        self._send(
            {"request_put": {"key": _base64(key), "value": _base64(value)}}
            for key, value in values.items()
        )

    def delete_keys(self, keys: Iterable[bytes]) -> None:
        self._send({"request_delete_range": {"key": _base64(key)}} for key in keys)

    def _send(self, operations: Iterable[dict[str, Any]]) -> None:
        if self._batch == 1:
            self._etcd.write_each(
                0, "/v3/kv/txn", ({"success": [operation]} for operation in operations)
            )
            return

        batch: list[dict[str, Any]] = []
        size = 0
        for operation in operations:
            length = len(operation.get("request_put", {}).get("value", ""))
            if batch and (len(batch) == self._batch or size + length > _MAX_BYTES):
                self._etcd.ask(0, "/v3/kv/txn", {"success": batch}, timeout=_TIMEOUT)
                batch = []
                size = 0
            batch.append(operation)
            size += length

        if batch:
            self._etcd.ask(0, "/v3/kv/txn", {"success": batch}, timeout=_TIMEOUT)


def _base64(raw: bytes) -> str:
    return base64.b64encode(raw).decode()


def _prefix(resource: str) -> str:
    """Returns the start of a resource's etcd keys, such as ``/registry/deployments``."""
    plural, _, group = resource.partition(".")
    default = plural if group in GROUPS_WITHOUT_PREFIX else f"{group}/{plural}"
    return f"/registry/{_PREFIXES.get(resource, default)}"


def _key(resource: str, obj: Object) -> str:
    """Returns an object's etcd key, in base64 as etcd's JSON API takes it."""
    names = [*filter(None, [obj["metadata"].get("namespace")]), obj["metadata"]["name"]]
    if not all(map(is_path_segment, (resource, *names))):
        raise UsageError(f"an object of {resource} has an invalid name", value=names)
    return base64.b64encode("/".join((_prefix(resource), *names)).encode()).decode()


def _value(obj: Object) -> str:
    """Encodes as Go does, because controllers compare the data of ControllerRevisions byte by byte."""
    metadata = {key: value for key, value in obj["metadata"].items() if key != "resourceVersion"}
    text = json.dumps(
        {**obj, "metadata": metadata}, separators=(",", ":"), sort_keys=True, ensure_ascii=False
    )
    for character, escape in _GO_ESCAPES.items():
        text = text.replace(character, escape)
    return base64.b64encode(text.encode(errors="replace")).decode()
