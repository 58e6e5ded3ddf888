"""The network splits between zones while the broker is read and written."""

from functools import partial

import pytest
from broker_operations import create_buckets, get_price
from order_queue import consume, install, publish

pytestmark = pytest.mark.k8sha_impact("disrupt")

# The Service keeps the zone's member until Kubernetes has noticed that its node is gone, which takes 50 s.
OBJECTIVE = "recovery <= 90s"


def test_a_zone_is_cut_off(cluster):
    install(cluster)
    create_buckets(cluster)

    reads = cluster.traffic(partial(get_price, cluster), objective=OBJECTIVE, rate=5)
    writes = cluster.writes(
        publish, consume, consumes=True, allow=["duplicates"], objective=OBJECTIVE, rate=5
    )
    with reads, writes, cluster.partitioned("zone/zone-c"):
        pass
