"""Six operations of a client run side by side while a member of the broker is lost. Each has its own objective."""

from contextlib import ExitStack
from functools import partial

import pytest
from broker_operations import OPERATIONS, create_buckets
from order_queue import install, leader

pytestmark = pytest.mark.k8sha_impact("disrupt")

OBJECTIVE = "recovery <= 30s, availability >= 25%"


def test_each_operation_recovers(cluster):
    install(cluster)
    create_buckets(cluster)

    with ExitStack() as clients:
        for operation in OPERATIONS:
            call = partial(operation, cluster)
            clients.enter_context(cluster.traffic(call, objective=OBJECTIVE, rate=4))

        with cluster.pod_lost("statefulset/broker", members=leader):
            pass
