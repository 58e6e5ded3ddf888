"""A wrong probe port ends the wait only when a slow start cannot explain it."""

from __future__ import annotations

import math

import pytest

from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.systems.helm.releases.containers.container import Container
from pytest_k8sha.systems.helm.releases.containers.ports import wrong_port


@pytest.mark.parametrize(
    ("port", "declared", "open_ports", "restarts", "timeout"),
    [
        pytest.param(8080, [9000], {9000}, 1, 0, id="restarted-for-another-port"),
        pytest.param("web", [9000], set(), 0, 0, id="unknown-name"),
        pytest.param(8080, [9000], {9000}, 0, math.inf, id="may-open-later"),
        pytest.param(8080, [8080, 9000], {9000}, 1, math.inf, id="declared-port-still-closed"),
        pytest.param(8080, [9000], set(), 1, None, id="nothing-listens-yet"),
        pytest.param(8080, [9000], {8080, 9000}, 1, None, id="undeclared-but-open"),
    ],
)
def test_the_time_until_the_port_counts_as_wrong(port, declared, open_ports, restarts, timeout):
    ports = [{"containerPort": number} for number in declared]
    spec = {"name": "web", "ports": ports, "startupProbe": {"tcpSocket": {"port": port}}}
    pod = {"metadata": {"name": "web-0"}, "spec": {"containers": [spec]}}
    container = Container(
        Key("apps", "StatefulSet", "shop", "web"), pod, spec, {"restartCount": restarts}
    )

    failure = wrong_port(container, open_ports)
    assert (failure.timeout if failure else None) == timeout
