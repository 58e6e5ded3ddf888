"""Two Services that are named after different workloads must not select the same pods."""

from __future__ import annotations

import pytest

from pytest_k8sha.checks.availability.networking.selector_targets import selectors
from pytest_k8sha.models.workloads.model import Inventory, Workload
from tests.detection import codes
from tests.integration.whatif.helpers import source_objects as objects

SHARED = {"tier": "db"}


def deployment(name):
    container = {"name": "db", "image": "db:1", "ports": [{"name": name, "containerPort": 8080}]}
    obj = objects.workload("Deployment", f"shop/{name}", {"containers": [container]})
    obj["spec"]["template"]["metadata"]["labels"] |= SHARED
    return Workload(obj)


@pytest.mark.parametrize(
    ("second", "failed"),
    [
        ({"selector": SHARED}, 2),
        ({"selector": SHARED, "ports": [{"port": 80, "targetPort": "stock"}]}, 1),
        (
            {},
            0,
        ),  # as with a canary, which has a Service of its own and is also part of the main one
    ],
)
def test_equal_selectors_mix_the_pods_of_two_workloads(second, failed):
    services = [
        objects.service("shop/orders", selector=SHARED),
        objects.service("shop/stock", **second),
    ]
    inventory = Inventory(workloads=[deployment("orders"), deployment("stock")], services=services)

    assert codes(list(selectors(inventory))).count("selects-other-pods:Service") == failed
