"""The corrected version passes. With the flaws of orders.py, the search finds a charge without a shipment, and a double
charge."""

from urllib.request import urlopen
from uuid import uuid4

import pytest

VERSIONS = {"corrected": ["orders.yaml"], "flawed": ["flaws.yaml", "orders.yaml"]}


@pytest.fixture(params=VERSIONS)
def urls(cluster, apply, request):
    apply(VERSIONS[request.param])
    with (
        cluster.forward("service/orders") as orders,
        cluster.forward("service/payments") as payments,
        cluster.forward("service/shipping") as shipping,
    ):
        yield orders, payments, shipping


@pytest.mark.k8sha_search
def test_an_order(urls, invariant):
    orders, payments, shipping = urls
    order = uuid4()

    @invariant
    def charges_equal_shipments():
        charges = int(urlopen(f"{payments}/charges/{order}").read())
        shipments = int(urlopen(f"{shipping}/shipments/{order}").read())
        assert charges == shipments

    assert urlopen(f"{orders}/orders/{order}", data=b"").status == 201
