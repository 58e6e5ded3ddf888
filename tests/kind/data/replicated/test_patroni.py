"""PostgreSQL with Patroni loses no acknowledged write, and accepts writes again in time."""

import pytest

pytestmark = pytest.mark.k8sha_impact("disrupt")

DATABASE = "statefulset/orders"
each_process = pytest.mark.parametrize("process", ["postgres", "patroni"])


@pytest.fixture(scope="module")
def orders(cluster):
    cluster.apply("patroni.yaml", space=cluster.namespace)
    return cluster.in_namespace()


def writes(orders):
    return orders.writes(DATABASE, objective="recovery <= 60s", rate=5)


@each_process
def test_a_process_is_killed(orders, process):
    with writes(orders):
        orders.kill(DATABASE, members="leader", process=process)


@each_process
def test_a_process_is_terminated(orders, process):
    with writes(orders):
        orders.kill(DATABASE, members="leader", process=process, signal="TERM")


@each_process
def test_a_process_is_frozen(orders, process):
    with writes(orders), orders.frozen(DATABASE, members="leader", process=process) as [primary]:
        orders.wait("pods", selector=f"role=master,statefulset.kubernetes.io/pod-name!={primary}")


def test_all_members_crash(orders):
    with writes(orders):
        orders.kill(DATABASE, members="all")


def test_the_primary_loses_its_data(orders):
    with writes(orders):
        orders.kill(DATABASE, members="leader", lose_data=True)


def test_the_primary_is_cut_off(orders):
    peers = [DATABASE, "apiserver"]  # the API server holds Patroni's lock
    with writes(orders), orders.partitioned(DATABASE, members="leader", peer=peers):
        pass
