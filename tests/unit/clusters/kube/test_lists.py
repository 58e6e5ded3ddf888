"""Paginated lists, and the cache that keeps them."""

import json
from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.kube.resources import Resource
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import Impact

PODS = Kind("", "v1", "Pod", "pods", True, frozenset())
NAMESPACES = Kind("", "v1", "Namespace", "namespaces", False, frozenset())
EXPIRED = ApiError(
    410,
    method="GET",
    path="/api/v1/pods",
    reason="Expired",
    message="The provided continue parameter is too old",
)
MANAGED_FIELDS = [{"manager": "kubelet", "fieldsV1": {"f:status": {}}}]


class FakeClient:
    """Gives the responses in order, and records the query of each request."""

    def __init__(self, *responses, read_only=True):
        self.responses = list(responses)
        self.queries = []
        self.guard = SimpleNamespace(ceiling=Impact.OBSERVE)
        # Only the client of a read-only run retries.
        self.retries = SimpleNamespace(enabled=read_only)

    def resource(self, _api_version, kind):
        return Resource(self, {"Pod": PODS, "Namespace": NAMESPACES}[kind])

    def request(self, _method, _path, query=None, **_options):
        self.queries.append(dict(query or {}))
        response = self.responses.pop(0)
        if isinstance(response, Exception):
            raise response
        # As in a real response, no two parts are the same object.
        return json.loads(json.dumps(response))


def item(name, **metadata):
    return {"metadata": {"name": name, **metadata}}


def page(*items, continue_token=""):
    return {"metadata": {"continue": continue_token}, "items": items}


def cached_pods(*pages):
    return Snapshot(FakeClient(*pages)).list("v1", "Pod")


class TestExpiredContinueToken:
    @pytest.fixture
    def client(self):
        first_page = page(item("a"), item("b"), continue_token="more")
        return FakeClient(first_page, EXPIRED, page(item("a"), item("c")))

    def test_the_earlier_pages_are_discarded(self, client):
        pods = Resource(client, PODS).list("shop")

        assert [name_of(pod) for pod in pods] == ["a", "c"]

    def test_the_second_attempt_is_not_paginated(self, client):
        Resource(client, PODS).list("shop")

        assert client.queries[-1]["continue"] is None
        assert client.queries[-1]["limit"] is None


def test_status_410_for_the_first_page_is_an_error():
    """That request has no token that could have expired."""
    with pytest.raises(ApiError):
        Resource(FakeClient(EXPIRED), PODS).list("shop")


class TestLargeList:
    SPECS = [{"a": [1]}, {"a": [True]}] * 100

    @pytest.fixture
    def cached(self):
        pods = [
            {**item(f"p{number:03}", managedFields=MANAGED_FIELDS), "spec": spec}
            for number, spec in enumerate(self.SPECS)
        ]
        return cached_pods(page(*pods[:100], continue_token="more"), page(*pods[100:]))

    def test_equal_parts_are_stored_once_across_pages(self, cached):
        assert len({id(pod["spec"]) for pod in cached}) == 2

    def test_one_is_not_confused_with_true(self, cached):
        """They are equal in Python, so the JSON is compared."""
        assert json.dumps([pod["spec"] for pod in cached]) == json.dumps(self.SPECS)

    def test_only_the_field_sets_of_managed_fields_are_dropped(self, cached):
        assert cached[0]["metadata"] == {"name": "p000", "managedFields": [{"manager": "kubelet"}]}


def test_a_page_with_half_a_surrogate_pair_is_kept():
    """The cache compares parts as bytes, and UTF-8 cannot encode that."""
    pods = [item(f"p{number:03}", annotations={"a": "\ud800"}) for number in range(100)]

    cached = cached_pods(page(*pods))

    assert [pod["metadata"] for pod in cached] == [pod["metadata"] for pod in pods]


def test_only_a_pod_without_a_controller_keeps_its_field_managers():
    """A fix names the tool that manages an object. For the other pods, that is their controller."""
    managers = [{"manager": "argocd-controller"}]
    owners = [{"kind": "ReplicaSet", "name": "web", "controller": True}]
    response = page(
        item("a", managedFields=managers), item("b", managedFields=managers, ownerReferences=owners)
    )

    bare, controlled = cached_pods(response)

    assert bare["metadata"] == {"name": "a", "managedFields": managers}
    assert controlled["metadata"] == {"name": "b", "ownerReferences": owners}


@pytest.mark.parametrize(
    ("read_only", "name", "requests"),
    [
        pytest.param(True, "shop", 0, id="read-only-listed"),
        pytest.param(True, "new", 1, id="read-only-unlisted"),
        pytest.param(False, "shop", 1, id="writing-listed"),
        pytest.param(False, "new", 1, id="writing-unlisted"),
    ],
)
def test_only_a_read_only_run_takes_a_namespace_from_the_list(read_only, name, requests):
    client = FakeClient(page(item("shop")), item(name), read_only=read_only)
    snapshot = Snapshot(client)
    snapshot.list("v1", "Namespace")
    client.queries.clear()

    snapshot.namespace(name)

    assert len(client.queries) == requests


@pytest.mark.parametrize("read_only", [True, False], ids=["read-only", "writing"])
def test_a_namespace_keeps_its_field_sets(read_only):
    """A rule reads them."""
    shop = item("shop", managedFields=[{"fieldsV1": {"f:metadata": {}}}])
    snapshot = Snapshot(FakeClient(page(shop), shop, read_only=read_only))

    snapshot.list("v1", "Namespace")

    assert snapshot.namespace("shop")["metadata"] == shop["metadata"]


def derive(snapshot, *, large):
    """Returns a derived result that is a new object whenever it is computed."""
    return snapshot.derived("pods", lambda: list(snapshot.list("v1", "Pod")), large=large)


@pytest.mark.parametrize("large", [False, True], ids=["small", "large"])
def test_a_derived_result_is_computed_once(large):
    snapshot = Snapshot(FakeClient(page(item("a"))))

    first = derive(snapshot, large=large)

    assert derive(snapshot, large=large) is first


def test_a_small_result_is_kept_when_memory_is_released():
    snapshot = Snapshot(FakeClient(page(item("a"))))
    before = derive(snapshot, large=False)

    snapshot.release()

    assert derive(snapshot, large=False) is before


def test_a_released_large_result_is_computed_again_without_a_request():
    client = FakeClient(page(item("a")))
    snapshot = Snapshot(client)
    before = derive(snapshot, large=True)

    snapshot.release()
    after = derive(snapshot, large=True)

    assert after is not before
    assert after == before
    assert len(client.queries) == 1
