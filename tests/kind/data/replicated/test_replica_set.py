"""A MongoDB replica set loses no acknowledged write, and accepts writes again in time."""

import pytest

pytestmark = pytest.mark.k8sha_impact("disrupt")

DATABASE = "statefulset/orders"


@pytest.fixture(scope="module")
def orders(cluster):
    cluster.apply("mongodb.yaml", space=cluster.namespace)
    return cluster.in_namespace()


def writes(orders):
    return orders.writes(DATABASE, objective="recovery <= 60s", rate=5)


def test_the_primary_is_killed(orders):
    with writes(orders):
        orders.kill(DATABASE, members="leader", process="mongod")


def test_the_primary_is_terminated(orders):
    with writes(orders):
        orders.kill(DATABASE, members="leader", process="mongod", signal="TERM")


def test_the_primary_is_frozen(orders):
    with writes(orders), orders.frozen(DATABASE, members="leader", process="mongod"):
        pass


def test_all_members_crash(orders):
    with writes(orders):
        orders.kill(DATABASE, members="all")


def test_all_pods_are_deleted(orders):
    with writes(orders):
        orders.delete_pods(DATABASE, members="all")


def test_the_primary_loses_its_data(orders):
    with writes(orders):
        orders.kill(DATABASE, members="leader", lose_data=True)


def test_the_primary_is_cut_off(orders):
    with writes(orders), orders.partitioned(DATABASE, members="leader"):
        pass
