"""The positive control of a twin: after its controllers have run, it still equals the snapshot."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import is_being_deleted, is_ready, name_of, value_at
from pytest_k8sha.clusters.providers.twin.gaps import listed
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot

_DERIVED = ("endpoints", "endpointslices.discovery.k8s.io")
_EXACT = ("nodes", "pods", "replicasets.apps", "persistentvolumeclaims")
"""Of other resources, a control plane adds its default objects."""


def differences(snapshot: ClusterSnapshot, client: Client, timeout: float) -> list[str]:
    """Compares the names of all objects, the nodes of pods, and the readiness of pods and nodes."""
    result = []
    for resource, objects in snapshot.objects.items():
        if not objects or resource in _DERIVED:
            continue

        read = partial(_summaries, client, objects[0])
        actual = eventually(
            read, what=f"the copy lists {resource}", timeout=timeout, accept=lambda _: True
        )
        expected = {summary["name"]: summary for summary in map(_summary, objects)}
        staying = {name for name, summary in expected.items() if not summary["deleted"]}
        present = {name for name in staying if name in actual and not actual[name]["deleted"]}
        changes = {"missing": staying - present}
        if resource in _EXACT:
            changes["added"] = actual.keys() - expected.keys()
            for label, field in (
                ("replaced", "uid"),
                ("on another node", "node"),
                ("with other readiness", "ready"),
            ):
                changes[label] = {
                    name
                    for name in present
                    if expected[name][field] not in (None, actual[name][field])
                }

        result += [
            f"{resource} {label}: {listed(names)}" for label, names in changes.items() if names
        ]
    return result


def _summaries(client: Client, example: Object) -> dict[str, Object]:
    def summarize(page: list[Object]) -> None:
        page[:] = [_summary({**obj, "kind": example["kind"]}) for obj in page]

    summaries = client.resource(example["apiVersion"], example["kind"]).list(each_page=summarize)
    return {summary["name"]: summary for summary in summaries}


def _summary(obj: Object) -> Object:
    return {
        "name": "/".join(filter(None, (obj["metadata"].get("namespace"), name_of(obj)))),
        "uid": obj["metadata"].get("uid"),
        "deleted": is_being_deleted(obj),
        "node": value_at(obj, "spec.nodeName") or "",
        "ready": obj["kind"] in {"Pod", "Node"}
        and obj.get("apiVersion", "v1") == "v1"
        and is_ready(obj),
    }
