"""Chaos Mesh files on real pods. The cluster west needs the key ``chaos_mesh``."""

from pathlib import Path

import pytest

GUESTBOOK = Path(__file__).parents[4] / "examples" / "guestbook"
POD_KILL = GUESTBOOK / "pod-kill.yaml"


@pytest.fixture
def west(fleet):
    west = fleet["west"]
    if west.capabilities.missing(["api:chaos-mesh.org"]):
        pytest.skip("the cluster west has no Chaos Mesh: add the key chaos_mesh")

    west.apply(GUESTBOOK / "k8s" / "web.yaml")
    return west


def test_the_service_survives_a_killed_pod(west):
    with west.traffic("service/guestbook", objective="downtime <= 5s"):
        [report] = west.chaos.run(POD_KILL)

    assert [target.namespace for target in report.targets] == [west.namespace]


def test_a_single_replica_fails_its_objective(west):
    deployments = west.resource("apps/v1", "Deployment")
    deployments.patch("guestbook", {"spec": {"replicas": 1}}, west.namespace)

    traffic = west.traffic("service/guestbook", objective="error_rate < 1%")
    with pytest.raises(AssertionError, match="error_rate"), traffic:
        west.chaos.run(POD_KILL)


@pytest.mark.chaos("chaos/pod-failure.yaml", objective="downtime <= 2s")
def test_the_marker_alone_enforces_its_objective(west):
    with pytest.raises(AssertionError, match="downtime"), west.traffic("service/guestbook"):
        pass


def test_the_service_recovers_during_a_partition(west):
    traffic = west.traffic("service/guestbook", objective="recovery <= 20s")
    with traffic as users, west.chaos.running("chaos/partition.yaml", app="guestbook"):
        west.wait("deployment/guestbook", ".status.readyReplicas=1")

    assert users.failed > 0
