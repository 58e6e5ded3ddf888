"""Rewrites the newest ControllerRevisions of a copy, so that copying starts no rollout.

A controller compares a revision byte by byte with its own encoding of the pod template, which depends on its version.
"""

from __future__ import annotations

import uuid
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.resources import REVISIONS
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object


def reencoded(snapshot: ClusterSnapshot, client: Client) -> Iterator[Object]:
    """Yields the newest revision of each workload, with the template as the copy's API server encodes it."""
    newest = {
        owner_of(r).get("uid"): r
        for r in sorted(snapshot[REVISIONS], key=lambda r: r.get("revision", 0))
    }
    by_name = {(r["metadata"]["namespace"], name_of(r)): r for r in snapshot[REVISIONS]}
    for kind in ("StatefulSet", "DaemonSet"):
        # If the controller had not seen the latest template, no revision holds it yet.
        observed = {
            workload["metadata"].get("uid")
            for workload in snapshot.of_kind("apps", kind)
            if value_at(workload, "status.observedGeneration")
            == workload["metadata"].get("generation")
        }
        for workload in client.resource("apps/v1", kind).list():
            metadata = workload["metadata"]
            revision = newest.get(metadata["uid"])
            name = value_at(workload, "status.updateRevision")
            if name:
                revision = by_name.get((metadata["namespace"], name)) or _substitute(workload, name)
            if revision and metadata["uid"] in observed:
                template = {**workload["spec"]["template"], "$patch": "replace"}
                yield {**revision, "data": {"spec": {"template": template}}}


def _substitute(workload: Object, name: str) -> Object:
    """Replaces a revision that could not be read."""
    owner = {
        "apiVersion": "apps/v1",
        "kind": workload["kind"],
        "name": name_of(workload),
        "controller": True,
    }
    metadata = {
        "name": name,
        "namespace": workload["metadata"]["namespace"],
        "uid": str(uuid.uuid4()),
        "labels": labels_of(workload["spec"]["template"]),
        "ownerReferences": [{**owner, "uid": workload["metadata"]["uid"]}],
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "ControllerRevision",
        "metadata": metadata,
        "revision": 1,
    }
