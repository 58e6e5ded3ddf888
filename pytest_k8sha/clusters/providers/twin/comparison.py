"""The positive control of a copy: after its controllers have run, it still equals the snapshot."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.gaps import listed
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of, value_at
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object

# Not compared, because the copy's controllers write them.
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

        for change, names in _changes(expected, actual, exact=resource in _EXACT).items():
            if names:
                result.append(f"{resource} {change}: {listed(names)}")
    return result


def _changes(
    expected: dict[str, Object], actual: dict[str, Object], *, exact: bool
) -> dict[str, set[str]]:
    """Returns the names of the objects for each type of change. Without ``exact``, only missing objects count."""
    staying = {name for name, summary in expected.items() if not summary["deleted"]}
    kept = {name for name in staying if name in actual and not actual[name]["deleted"]}
    if not exact:
        return {"missing": staying - kept}

    def differing_in(field: str) -> set[str]:
        return {name for name in kept if expected[name][field] not in (None, actual[name][field])}

    return {
        "missing": staying - kept,
        "added": actual.keys() - expected.keys(),
        "replaced": differing_in("uid"),
        "on another node": differing_in("node"),
        "with other readiness": differing_in("ready"),
    }


def _summaries(client: Client, example: Object) -> dict[str, Object]:
    def summarize(page: list[Object]) -> None:
        page[:] = [_summary({**obj, "kind": example["kind"]}) for obj in page]

    summaries = client.resource(example["apiVersion"], example["kind"]).list(each_page=summarize)
    return {summary["name"]: summary for summary in summaries}


def _summary(obj: Object) -> Object:
    """Returns the fields of an object that are compared."""
    namespace = obj["metadata"].get("namespace")
    name = f"{namespace}/{name_of(obj)}" if namespace else name_of(obj)
    # A custom resource may have the kind Node too.
    has_readiness = obj["kind"] in {"Pod", "Node"} and obj.get("apiVersion", "v1") == "v1"
    return {
        "name": name,
        "uid": obj["metadata"].get("uid"),
        "deleted": is_being_deleted(obj),
        "node": value_at(obj, "spec.nodeName") or "",
        "ready": has_readiness and is_ready(obj),
    }
