"""The container port that a Service or a probe means."""

import pytest

from pytest_k8sha.core.kubernetes.ports import (
    port_number,
    target_container,
    target_port_number,
    tcp_ports,
)

APP = {
    "name": "app",
    "ports": [
        {"name": "http", "containerPort": 8080},
        {"name": "dns", "containerPort": 53, "protocol": "UDP"},
    ],
}
SIDECAR = {
    "name": "proxy",
    "restartPolicy": "Always",
    "ports": [{"name": "http", "containerPort": 9080}, {"name": "admin", "containerPort": 9901}],
}
INIT = {"name": "setup", "ports": [{"name": "setup", "containerPort": 7000}]}
POD = {"containers": [APP], "initContainers": [INIT, SIDECAR]}


@pytest.mark.parametrize(
    ("fields", "number"),
    [
        pytest.param({}, 80, id="the default is the Service's port"),
        pytest.param({"targetPort": 0}, 80, id="zero means the default"),
        pytest.param({"targetPort": 1234}, 1234, id="a number needs no declaration"),
        pytest.param({"targetPort": "http"}, 8080, id="a container precedes a sidecar"),
        pytest.param({"targetPort": "admin"}, 9901, id="a native sidecar counts"),
        pytest.param({"targetPort": "setup"}, None, id="an init container does not count"),
        pytest.param({"targetPort": "dns"}, None, id="another protocol"),
        pytest.param({"targetPort": "dns", "protocol": "UDP"}, 53, id="the same protocol"),
    ],
)
def test_the_target_of_a_service_port(fields: dict[str, object], number: int | None) -> None:
    """Neither the Service nor the pod needs to have its defaults."""
    assert target_port_number({"port": 80, **fields}, POD) == number


def test_a_number_leads_to_the_container_that_declares_it() -> None:
    """No container is known for an undeclared number."""
    assert target_container({"port": 9901}, POD) is SIDECAR
    assert target_container({"port": 1234}, POD) is None


def test_a_probe_sees_only_the_names_of_its_container() -> None:
    """The kubelet does not search the other containers."""
    assert [port_number(APP, port) for port in ("http", "admin", 1)] == [8080, None, 1]


def test_a_port_without_a_protocol_is_for_tcp() -> None:
    """A UDP port is left out."""
    assert tcp_ports([APP, {"ports": None}]) == [8080]
