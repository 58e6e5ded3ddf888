"""Lists that come page by page."""

from __future__ import annotations

import json
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.kube.resources import Resource
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.disaster_recovery.backup.helper_pod import claim_like

PODS = Kind("", "v1", "Pod", "pods", True, frozenset())


def listed(*answers: Any) -> tuple[list[str], list[dict[str, Any]]]:
    """The names that come of these answers, and the queries that were sent."""
    queries: list[dict[str, Any]] = []
    waiting = list(answers)

    def request(_method: str, _path: str, *, query: dict[str, Any]) -> Any:
        queries.append(dict(query))
        answer = waiting.pop(0)
        if isinstance(answer, Exception):
            raise answer
        return answer

    client: Any = SimpleNamespace(request=request)
    return [item["metadata"]["name"] for item in Resource(client, PODS).list("shop")], queries


def page(*names: str, rest: str = "") -> dict[str, Any]:
    return {
        "metadata": {"continue": rest},
        "items": [{"metadata": {"name": name}} for name in names],
    }


GONE = ApiError(
    410,
    method="GET",
    path="/api/v1/pods",
    reason="Expired",
    message="The provided continue parameter is too old",
)


def test_a_list_that_expires_half_way_is_begun_anew() -> None:
    """Nothing is listed twice, and the second try comes in one piece, which cannot expire."""
    names, queries = listed(page("a", "b", rest="token"), GONE, page("a", "c"))
    assert names == ["a", "c"]
    assert queries[-1]["continue"] is queries[-1]["limit"] is None


def test_a_first_page_that_is_gone_is_an_error() -> None:
    """It has no token that could have expired."""
    with pytest.raises(ApiError):
        listed(GONE)


@pytest.mark.parametrize(("size", "storage"), [("1Gi", "1Gi"), ("100Mi", "500Mi"), ("", "500Mi")])
def test_a_restored_claim_is_as_large_as_its_snapshot(size: str, storage: str) -> None:
    """A driver that rounds up refuses a claim of the size that was asked for."""
    claim = {"spec": {"storageClassName": "fast", "resources": {"requests": {"storage": "500Mi"}}}}
    assert claim_like(claim, "restored", size=size)["spec"]["resources"] == {
        "requests": {"storage": storage}
    }


def snapshot_of(
    *pages: dict[str, Any], kind: Kind = PODS, read_only: bool = True
) -> tuple[Snapshot, list[str]]:
    """A cache on a server that sends these answers, and the paths that it requests."""
    paths: list[str] = []

    def request(_method: str, path: str, **_: Any) -> Any:
        paths.append(path)
        return json.loads(json.dumps(pages[len(paths) - 1]))

    client: Any = SimpleNamespace(request=request, guard=SimpleNamespace(ceiling=Impact.OBSERVE))
    client.retries, client.resource = (
        SimpleNamespace(enabled=read_only),
        lambda *_: Resource(client, kind),
    )
    return Snapshot(client), paths


def test_equal_parts_of_a_large_list_are_stored_once() -> None:
    """Also across pages, and without confusing 1 with true. Only the field sets of managedFields are dropped."""
    managers = [{"manager": "kubelet", "fieldsV1": {"f:status": {}}}]
    pods = [
        {
            "metadata": {"name": f"p{n:03}", "managedFields": managers},
            "spec": {"a": [True if n % 2 else 1]},
        }
        for n in range(200)
    ]
    snapshot, _ = snapshot_of(
        {"metadata": {"continue": "more"}, "items": pods[:100]}, {"items": pods[100:]}
    )
    cached = snapshot.list("v1", "Pod")
    assert json.dumps([pod["spec"] for pod in cached]) == json.dumps([pod["spec"] for pod in pods])
    assert len({id(pod["spec"]) for pod in cached}) == 2
    assert cached[0]["metadata"] == {"name": "p000", "managedFields": [{"manager": "kubelet"}]}


def test_a_page_that_orjson_cannot_write_is_kept() -> None:
    """Half a surrogate pair costs only memory."""
    pods = [{"metadata": {"name": f"p{n:03}", "annotations": {"a": "\ud800"}}} for n in range(100)]
    assert [pod["metadata"] for pod in snapshot_of({"items": pods})[0].list("v1", "Pod")] == [
        p["metadata"] for p in pods
    ]


@pytest.mark.parametrize(("read_only", "requests"), [(True, 2), (False, 3)])
def test_only_a_read_only_run_takes_a_namespace_from_the_list(
    read_only: bool, requests: int
) -> None:
    """One that the list lacks is requested. Its field sets are kept, since a rule reads them."""
    shop = {"metadata": {"name": "shop", "managedFields": [{"fieldsV1": {"f:metadata": {}}}]}}
    kind = Kind("", "v1", "Namespace", "namespaces", False, frozenset())
    snapshot, paths = snapshot_of({"items": [shop]}, shop, shop, kind=kind, read_only=read_only)
    snapshot.list("v1", "Namespace")
    assert snapshot.namespace("shop")["metadata"] == shop["metadata"]
    snapshot.namespace("new")
    assert len(paths) == requests


def test_only_a_pod_without_a_controller_keeps_its_managers() -> None:
    """A fix names the tool that manages an object, which for the other pods is their controller."""
    managers = {"managedFields": [{"manager": "argocd-controller"}]}
    owners = {"ownerReferences": [{"kind": "ReplicaSet", "name": "web", "controller": True}]}
    pods = [
        {"metadata": {"name": "a", **managers}},
        {"metadata": {"name": "b", **managers, **owners}},
    ]
    cached = snapshot_of({"items": pods})[0].list("v1", "Pod")
    assert [pod["metadata"] for pod in cached] == [
        {"name": "a", **managers},
        {"name": "b", **owners},
    ]


def test_a_release_drops_only_large_results_and_causes_no_request() -> None:
    snapshot, paths = snapshot_of({"items": [{"metadata": {"name": "a"}}]})

    def derive() -> list[Any]:
        return [
            snapshot.derived(size, lambda: [*snapshot.list("v1", "Pod")], large=size)
            for size in (False, True)
        ]

    first, second = derive(), derive()
    snapshot.release()
    third = derive()
    assert [a is b for a, b in zip(first * 2, second + third, strict=True)] == [
        True,
        True,
        True,
        False,
    ]
    assert (third, len(paths)) == (first, 1)
