"""What is told by comparing clusters."""

from __future__ import annotations

from typing import Any

import pytest

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.fleet import overview
from pytest_k8sha.models.fleet.cluster_status import ClusterStatus
from pytest_k8sha.models.fleet.overview import Overview, remarks

NOW = 1_000_000.0


def make_status(name: str, **values: Any) -> ClusterStatus:
    base: dict[str, Any] = {
        "uid": f"uid-{name}",
        "version": "v1.36.3",
        "latency": (0.01, 0.02, 0.03),
        "nodes": {"n1": True},
        "kubelets": {"v1.36.3": 1},
        "rights": {"list pods": True},
        "share": {"cpu": 0.4, "memory": 0.4},
    }
    return ClusterStatus(name, **{**base, **values})


def remarks_of(*statuses: ClusterStatus) -> dict[tuple[str, bool], str]:
    return {(r.cluster, r.is_error): r.what for r in remarks(statuses, NOW)}


def test_two_good_clusters_give_no_remark() -> None:
    """Nothing is told of clusters that are well and alike: the control for every remark below."""
    assert remarks_of(make_status("east"), make_status("west")) == {}
    assert Overview([make_status("east")]).verdict is Verdict.PASSED


def test_nothing_to_look_at_is_no_pass() -> None:
    """A fleet of no cluster is inconclusive."""
    assert Overview([]).verdict is Verdict.INCONCLUSIVE


@pytest.mark.parametrize(
    ("values", "is_error", "words"),
    [
        ({"latency": (0.2, 1.2, 1.3)}, False, "answers in 1200 ms"),
        ({"failing": ("readyz: etcd",)}, True, "readyz: etcd"),
        ({"nodes": {}}, False, "has no node"),
        ({"nodes": {"n1": True, "n2": False}}, True, "1 of 2 nodes not ready: n2"),
        ({"credentials_expiry": NOW - 1, "credentials": "token"}, True, "token that has expired"),
        (
            {"credentials_expiry": NOW + 7200, "credentials": "client certificate"},
            False,
            "expires in 2.0 h",
        ),
        ({"pending_balancers": ("shop/web",)}, False, "without an address: shop/web"),
        ({"kubelets": {"v1.32.0": 2}}, True, "2 kubelets of v1.32.0"),
        ({"kubelets": {"v1.37.0": 1}}, True, "1 kubelets of v1.37.0"),
        ({"unread": {"health": "403"}}, False, "could not be read (health): 403"),
        ({"failure": "no answer within 10 s"}, True, "does not answer: no answer within 10 s"),
        (
            {"version": "v1.34.0", "kubelets": {"v1.34.0": 1}},
            False,
            "more than one minor version behind east",
        ),
        (
            {"rights": {"list pods": False}},
            False,
            "lacks permissions that other clusters grant: list pods",
        ),
        (
            {"share": {"cpu": 0.9, "memory": 0.4}},
            False,
            "has 90% of its cpu requested, and east 40%",
        ),
        ({"uid": "uid-east"}, True, "is the same cluster as east"),
    ],
)
def test_each_remark(values: dict[str, Any], is_error: bool, words: str) -> None:
    """Each thing that can be wrong with one cluster is told of that cluster, as grave as it is, and nothing else is.
    What could not be read is no pass, nor is a cluster without a node."""
    statuses = [make_status("east"), make_status("west", **values)]
    found = remarks_of(*statuses)
    assert list(found) == [("west", is_error)]
    assert words in found["west", is_error]
    unseen = "unread" in values or not statuses[1].nodes
    verdict = Overview(statuses, remarks=[overview.Remark("west", words, is_error)]).verdict
    assert verdict is (
        Verdict.FAILED if is_error else Verdict.INCONCLUSIVE if unseen else Verdict.PASSED
    )


def test_rights_that_could_not_be_read_are_not_missing() -> None:
    """A cluster whose rights are unknown is not said to lack them."""
    found = remarks_of(
        make_status("east"),
        make_status("west", rights={"list pods": False}, unread={"rights": "timeout"}),
    )
    assert found == {("west", False): "could not be read (rights): timeout"}
