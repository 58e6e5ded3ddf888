"""Fault blocks under traffic, on real pods: what survives passes, and what does not fails."""

from pathlib import Path

import pytest

from pytest_k8sha import Inconclusive
from pytest_k8sha.core.errors import ClusterLost

MANIFESTS = Path(__file__).parents[4] / "examples" / "guestbook" / "k8s"
SERVICE = "service/guestbook"
DEPLOYMENT = "deployment/guestbook"

pytestmark = pytest.mark.k8sha_impact("disrupt")


@pytest.fixture
def east(fleet):
    fleet["east"].apply(MANIFESTS / "web.yaml")
    return fleet["east"]


@pytest.fixture
def west(fleet):
    fleet["west"].apply(MANIFESTS / "store.yaml", role="standby", standby="")
    return fleet["west"]


def test_two_replicas_survive_a_lost_pod(east):
    with east.traffic(SERVICE, rate=5, objective="recovery <= 20s"):
        with east.pod_lost(DEPLOYMENT) as pod:
            assert not east.get(f"pod/{pod}")["status"]["containerStatuses"][0]["ready"]

    assert east.get(DEPLOYMENT)["status"]["readyReplicas"] == 2


def test_the_only_pod_stays_lost(east):
    east.scale(DEPLOYMENT, 1)
    traffic = east.traffic(SERVICE, rate=5, objective="recovery <= 8s")

    with pytest.raises(AssertionError, match="not recovered"), traffic, east.pod_lost(DEPLOYMENT):
        pass


def test_a_promoted_standby_takes_over(east, west):
    traffic = east.traffic(SERVICE, rate=5, standby=west, objective="recovery <= 10s")
    with traffic as users, east.cluster_lost():
        west.request(SERVICE, "POST /promote")

    assert users.answered_by["west"] > 0


def test_a_standby_that_is_not_promoted_fails(east, west):
    traffic = east.traffic(SERVICE, rate=5, standby=west, objective="recovery <= 4s")

    with pytest.raises(AssertionError, match="503"), traffic, east.cluster_lost():
        pass


def test_a_standby_that_never_served_is_no_failover(east, west):
    traffic = east.traffic(SERVICE, rate=5, standby=west, objective="downtime <= 10s")

    with pytest.raises(Inconclusive, match="standby west"), traffic:
        pass


def test_a_call_to_the_lost_cluster_fails_and_the_cluster_returns(east):
    with pytest.raises(ClusterLost), east.cluster_lost():
        east.wait(DEPLOYMENT)

    assert east.request(SERVICE, "GET /").status == 200


def test_the_neighbour_runs_during_the_block(east):
    with east.cpu_flooded(DEPLOYMENT, limit="250m"):
        pods = east.resource("v1", "Pod").list()

    load = [pod for pod in pods if pod["metadata"]["namespace"].startswith("k8sha-neighbour")]
    assert {pod["status"]["phase"] for pod in load} == {"Running"}
