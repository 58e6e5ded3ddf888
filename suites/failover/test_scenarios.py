"""Scenarios of a failover from the first cluster of the fleet to the second.

To test your own application, copy a test, apply your manifests, and remove ``agnhost``.
"""

from pathlib import Path

import pytest

FIXTURES = Path(__file__).parents[2] / "fixtures" / "scenarios"

pytestmark = [
    pytest.mark.k8sha_clusters(2),
    pytest.mark.k8sha_requires("nodes:real"),
    pytest.mark.k8sha_impact("disrupt"),
]


def test_the_standby_serves_when_the_primary_has_no_pods(fleet, agnhost):
    primary, standby, *_ = fleet.values()
    primary.apply(FIXTURES / "web.yaml", image=agnhost(primary))
    standby.apply(FIXTURES / "web.yaml", image=agnhost(standby))

    with primary.traffic("service/web", standby=standby, objective="downtime <= 10s"):
        primary.scale("deployment/web", 0)


@pytest.mark.k8sha_requires("faults:containers")  # only a kind cluster can be stopped as a whole
def test_the_standby_serves_while_the_primary_cluster_is_lost(fleet, agnhost):
    primary, standby, *_ = fleet.values()
    primary.apply(FIXTURES / "web.yaml", image=agnhost(primary))
    standby.apply(FIXTURES / "web.yaml", image=agnhost(standby))

    traffic = primary.traffic("service/web", standby=standby, objective="recovery <= 10s")
    with traffic, primary.cluster_lost():
        assert standby.request("service/web", "GET /").text.startswith("web-")
