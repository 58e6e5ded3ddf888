"""A user's searches on one deployment of examples/bookstore. tests/kind/calls/test_calls.py runs them in this
order.

The catalog keeps its connection to the stock open, and fails once when the end of a proxy has closed it.
"""

from urllib.request import urlopen

import pytest


@pytest.fixture(scope="module")
def read_stock(cluster):
    def read():
        assert b"7 in stock" in urlopen(url).read()  # noqa: S310

    cluster.apply("k8s.yaml")
    with cluster.forward("service/catalog") as url:
        yield read


@pytest.mark.k8sha_search
def test_a_search(read_stock):
    read_stock()


def test_an_ordinary_test_after_a_search(read_stock):
    read_stock()


@pytest.mark.k8sha_impact("disrupt")
def test_a_fault_that_leaves_a_closed_connection(cluster, read_stock):
    with cluster.observe_calls():
        with cluster.break_calls("catalog -> stock refuse"), pytest.raises(AssertionError):
            read_stock()
        read_stock()


@pytest.mark.k8sha_search
def test_a_search_that_states_its_invariant_too_late(read_stock, invariant):
    read_stock()
    invariant(lambda: True)
