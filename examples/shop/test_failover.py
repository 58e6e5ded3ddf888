"""pytest test_failover.py --k8sha-cluster east=kind --k8sha-cluster west=kind"""

import pytest


@pytest.mark.k8sha_clusters(2)
@pytest.mark.k8sha_impact("disrupt")
def test_the_standby_takes_over(fleet):
    east, west = fleet.values()
    east.apply("k8s/")
    west.apply("k8s/")
    with east.traffic("service/shop", standby=west) as users, east.cluster_lost():
        assert "Tea" in west.request("service/shop", "GET /").text
    assert users.failed == 0
    assert users.answered_by[west.name] > 0
