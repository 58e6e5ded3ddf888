"""Lists that come page by page."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.clusters.kube.resources import Resource
from pytest_k8sha.core.errors import ApiError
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
    return {"metadata": {"continue": rest}, "items": [{"metadata": {"name": name}} for name in names]}


GONE = ApiError(
    410, method="GET", path="/api/v1/pods", reason="Expired", message="The provided continue parameter is too old"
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
    assert claim_like(claim, "restored", size=size)["spec"]["resources"] == {"requests": {"storage": storage}}
