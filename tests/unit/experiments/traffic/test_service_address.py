"""The address of a Service on an existing cluster, where nothing may be exposed for a test."""

from __future__ import annotations

from unittest.mock import MagicMock

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.traffic.service_address import ServiceAddress

NODE = {
    "metadata": {"name": "node-0"},
    "status": {
        "conditions": [{"type": "Ready", "status": "True"}],
        "addresses": [{"type": "InternalIP", "address": "::1"}],
    },
}
NODE_PORTS = [{"port": 80, "nodePort": 30080}, {"name": "sql", "port": 5432, "nodePort": 30432}]


@pytest.fixture
def existing():
    cluster = MagicMock()
    cluster.state.made = False
    cluster.resource().list.return_value = [NODE]
    return cluster


def service(**spec):
    spec = {"selector": {"app": "shop"}, "ports": [{"port": 80}], **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "shop"}, "spec": spec}


def address_of(cluster, obj, port=0):
    address = ServiceAddress(cluster, obj, port)
    with address.exposed():
        return address.text


def test_a_named_port_has_its_own_node_port(existing):
    assert address_of(existing, service(ports=NODE_PORTS), "sql") == "[::1]:30432"


def test_a_pending_load_balancer_is_awaited(existing):
    pending = service(type="LoadBalancer", ports=NODE_PORTS)
    status = {"loadBalancer": {"ingress": [{"hostname": "shop.test"}]}}
    existing.wait.return_value = {**pending, "status": status}

    assert address_of(existing, pending) == "shop.test:80"


@pytest.mark.parametrize("spec", [{}, {"ports": NODE_PORTS, "externalTrafficPolicy": "Local"}])
def test_no_node_port_is_opened(existing, spec):
    with pytest.raises(UsageError):
        address_of(existing, service(**spec))

    existing.resource().create.assert_not_called()
