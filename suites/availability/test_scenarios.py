"""Scenarios in which a service must stay available. Each fails if the traffic misses its objective.

To test your own application, copy a test, apply your manifests, and remove ``agnhost``.
"""

from pathlib import Path
from urllib.request import ProxyHandler, build_opener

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


def test_the_service_returns_after_all_its_pods_crash(cluster, agnhost):
    cluster.apply(FIXTURES / "web.yaml", image=agnhost(cluster))

    with cluster.traffic("service/web", objective="recovery <= 60s"):
        cluster.kill("deployment/web", members="all")


@pytest.mark.k8sha_requires("faults:containers")  # only the processes of a kind node can be frozen
def test_your_own_client_recovers_while_a_pod_is_frozen(cluster, agnhost):
    cluster.apply(FIXTURES / "web.yaml", image=agnhost(cluster))
    url = f"http://{cluster.address('service/web')}/"
    client = build_opener(ProxyHandler({}))

    def visit():  # any client will do, such as that of a broker or a database
        with client.open(url, timeout=2) as response:
            assert response.read().startswith(b"web-")

    with cluster.traffic(visit, objective="recovery <= 45s"), cluster.frozen("deployment/web"):
        pass  # the block lasts until the readiness probe has taken the pod out of the Service


@pytest.mark.k8sha_requires("api:chaos-mesh.org")
def test_the_service_survives_a_chaos_mesh_experiment(cluster, chaos, agnhost):
    cluster.apply(FIXTURES / "web.yaml", image=agnhost(cluster))

    with cluster.traffic("service/web", objective="downtime <= 5s"):
        chaos.run(FIXTURES / "pod-kill.yaml")
