"""Checks that follow a Service to its pods agree with the EndpointSlice controller."""

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.charts import pods as upgraded_pods
from pytest_k8sha.charts.real_pods.service_requests import container_behind
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.experiments.traffic.grpc_detection import find_probe
from pytest_k8sha.models.diagnosis.failure_state import object_summary
from pytest_k8sha.models.network.endpoints import Namespace, Pod
from pytest_k8sha.whatif.change import endpoints

METADATA = {"name": "web", "namespace": "shop", "labels": {"app": "web"}}
SERVICE_PORT = {"port": 80, "targetPort": "http", "protocol": "TCP"}
SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": METADATA,
    "spec": {"selector": {"app": "web"}, "ports": [SERVICE_PORT]},
}


def server(number: int = 8080, protocol: str = "TCP") -> Object:
    return {
        "name": f"server-{number}",
        "ports": [{"name": "http", "containerPort": number, "protocol": protocol}],
    }


def ready_pod(**spec: Any) -> Object:
    status = {"podIP": "10.0.0.1", "conditions": [{"type": "Ready", "status": "True"}]}
    return {
        "metadata": METADATA,
        "spec": {"containers": [{"name": "app"}], **spec},
        "status": status,
    }


without_endpoint = pytest.mark.parametrize(
    "pod",
    [
        pytest.param(ready_pod(containers=[server(protocol="UDP")]), id="another protocol"),
        pytest.param(ready_pod(initContainers=[server()]), id="an init container"),
    ],
)


@without_endpoint
def test_a_change_that_leaves_a_name_unresolved_loses_the_endpoints(pod: Object) -> None:
    """The name is still in the pod, but not where the controller looks for it."""
    working = ready_pod(containers=[server()])
    rehearsal: Any = SimpleNamespace(
        require=lambda _: None,
        before=SimpleNamespace(snapshot={"services": [SERVICE], "pods": [working]}),
        after=SimpleNamespace(snapshot={"services": [SERVICE], "pods": [pod]}),
    )

    assert [finding.code for finding in endpoints.effects(rehearsal)] == ["endpoints-lost:80"]


@without_endpoint
def test_a_chart_does_not_serve_a_port_whose_name_is_unresolved(pod: Object) -> None:
    """That holds for simulated and for real pods."""
    state: Any = SimpleNamespace(all=lambda _: {"web": pod})

    assert upgraded_pods._served_ports(SERVICE, state) == set()
    assert container_behind(SERVICE, 80, pod) is None


def test_the_grpc_probe_of_a_native_sidecar_is_found() -> None:
    """A Service can lead to a sidecar."""
    probe = {"port": 8080}
    sidecar = server() | {"restartPolicy": "Always", "readinessProbe": {"grpc": probe}}

    assert find_probe(SERVICE_PORT, [ready_pod(initContainers=[sidecar])]) == probe


def test_network_policies_see_only_the_first_port_with_a_name() -> None:
    """A policy that allows only the second does not let the Service's clients in."""
    pod = Pod.of(ready_pod(containers=[server(9090), server(8080)]), Namespace("shop", {}))

    assert pod.target_port(SERVICE_PORT) == 9090


def test_a_failed_test_does_not_blame_an_endpoint_without_conditions() -> None:
    """Such an endpoint is ready."""
    endpoint_slice = {
        "kind": "EndpointSlice",
        "metadata": METADATA,
        "endpoints": [{"addresses": ["10.0.0.1"]}],
    }

    _, is_unhealthy = object_summary.endpoints(endpoint_slice)

    assert not is_unhealthy
