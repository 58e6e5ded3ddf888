"""pytest test_broker.py --k8sha-cluster dev=kind, with the package nats-py"""

import pytest
from order_queue import consume, install, leader, publish

pytestmark = pytest.mark.k8sha_impact("disrupt")

BROKER = "statefulset/broker"


@pytest.fixture(scope="module")
def broker(cluster):
    install(cluster)
    return cluster.in_namespace()


def orders(broker, objective):
    return broker.writes(
        publish, consume, consumes=True, allow=["duplicates"], objective=objective, rate=5
    )


def test_the_queue_survives_a_new_leader_on_a_slow_network(broker):
    with orders(broker, "recovery <= 20s"), broker.delayed(BROKER, "100ms"):
        broker.kill(BROKER, members=leader, lose_data=True)


def test_the_queue_survives_a_crash_of_all_members(broker):
    with orders(broker, "recovery <= 60s"):
        broker.kill(BROKER, members="all")
