"""Scenarios in which a service must stay available. Each fails if the traffic misses its objective.

To test your own application, copy a test, apply your manifests, and remove ``agnhost``.
"""

from pathlib import Path

import pytest

FIXTURES = Path(__file__).parents[2] / "fixtures" / "scenarios"

pytestmark = [pytest.mark.k8sha_requires("nodes:real"), pytest.mark.k8sha_impact("disrupt")]


def test_the_service_stays_up_during_a_rolling_restart(cluster, agnhost):
    cluster.apply(FIXTURES / "web.yaml", image=agnhost(cluster))

    with cluster.traffic("service/web", objective="error_rate <= 1%"):
        cluster.restart("deployment/web")


def test_the_other_replica_answers_while_a_pod_is_lost(cluster, agnhost):
    cluster.apply(FIXTURES / "web.yaml", image=agnhost(cluster))

    traffic = cluster.traffic("service/web", objective="downtime <= 5s")
    with traffic, cluster.pod_lost("deployment/web") as pod:
        cluster.wait(f"pod/{pod}", "condition=Ready=False")
        assert cluster.request("service/web", "GET /").text.startswith("web-")


@pytest.mark.k8sha_requires("api:chaos-mesh.org")
def test_the_service_survives_a_chaos_mesh_experiment(cluster, chaos, agnhost):
    cluster.apply(FIXTURES / "web.yaml", image=agnhost(cluster))

    with cluster.traffic("service/web", objective="downtime <= 5s"):
        chaos.run(FIXTURES / "pod-kill.yaml")
