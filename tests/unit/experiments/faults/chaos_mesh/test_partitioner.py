"""Which addresses a partition through Chaos Mesh blocks, and what counts as its effect."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.streaming.execute import ExecResult
from pytest_k8sha.clusters.providers.base import Address
from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.experiments.faults.chaos_mesh import partitioner
from pytest_k8sha.experiments.faults.effects import reachability

PEER = Address("10.244.0.7", 5432)
TIMEOUT = ExecResult(124, "", "")


def test_only_an_api_endpoint_is_blocked_by_port() -> None:
    addresses = [
        PEER,
        Address("10.96.0.1", 443, only_port=True),
        Address("192.0.2.2", 6443, only_port=True),
    ]
    assert partitioner.external_targets(addresses, ["10.96.0.1"]) == [
        "10.244.0.7",
        "10.96.0.1",
        "192.0.2.2:6443",
    ]


@pytest.mark.parametrize(
    ("addresses", "reason"), [([], "has no address"), ([PEER, Address("fd00::7", 1)], "IPv6")]
)
def test_a_partition_that_would_block_too_much_or_too_little_is_refused(
    addresses: list[Address], reason: str
) -> None:
    with pytest.raises(Inconclusive, match=reason):
        partitioner.external_targets(addresses, [])


@pytest.mark.parametrize(
    ("code", "output", "expected"),
    [
        (0, "", True),
        (1, "bash: connect: Connection refused", True),
        (1, "REFUSED", True),
        (124, "", False),
        (1, "TIMEOUT", False),
        (1, "TimeoutError: timed out", False),
        (1, "bash: connect: No route to host", False),
        (127, "timeout: failed to run command 'env': No such file or directory", None),
        (1, "nc: invalid option -- 'z'", None),
        (137, "", None),
    ],
)
def test_a_failed_tool_is_not_a_dropped_packet(
    code: int, output: str, expected: bool | None
) -> None:
    assert reachability.answered(ExecResult(code, "", output)) is expected


class Partitioned:
    """A partitioned pod whose container can be stopped. ``result`` is None while no command can run."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.result: ExecResult | None = TIMEOUT
        self.state, self.injected = "running", True
        self.injections = []
        fault = SimpleNamespace(
            inject=lambda: self.injections.append(1),
            problem=lambda: "" if self.injected else "not injected",
        )
        monkeypatch.setattr(reachability, "execute", self.execute)
        monkeypatch.setattr(partitioner, "PodFault", lambda *_: fault)
        monkeypatch.setattr(partitioner, "STATUS_TIMEOUT", 0.0)
        cluster: Any = SimpleNamespace(client=None, resource=lambda *_: self)
        self.pod = {
            "metadata": {"name": "db", "namespace": "shop", "uid": "1"},
            "spec": {"containers": [{"name": "a"}]},
            "status": {"podIP": "10.244.0.2"},
        }
        self.partitioner = partitioner.MeshPartitioner(cluster)
        self.partitioner.partition(self.pod, [PEER])

    def get(self, *_: str) -> dict[str, Any]:
        return {
            "spec": {"clusterIPs": []},
            "status": {"containerStatuses": [{"state": {self.state: {}}}]},
        }

    def execute(self, *_: Any, **__: Any) -> ExecResult:
        if self.result is None:
            raise ApiError(500, method="EXEC", path="/", reason="", message="container not found")
        return self.result

    def reaches(self) -> list[Address]:
        return self.partitioner.reaches(self.pod, [PEER])


def test_only_a_new_address_or_sandbox_needs_another_injection(monkeypatch):
    pod = Partitioned(monkeypatch)
    pod.partitioner.partition(pod.pod, [PEER, Address("10.96.0.9", 0)])
    pod.partitioner.partition(pod.pod, [PEER])
    assert len(pod.injections) == 2

    pod.pod["status"]["podIP"] = "10.244.0.3"
    pod.partitioner.partition(pod.pod, [PEER])
    assert len(pod.injections) == 3


def test_a_measured_partition_still_counts_after_the_container_exits(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    pod = Partitioned(monkeypatch)
    assert pod.reaches() == []
    pod.result, pod.state = None, "waiting"
    assert pod.reaches() == []


@pytest.mark.parametrize(
    ("measured", "state", "injected"),
    [(False, "waiting", True), (True, "running", True), (True, "waiting", False)],
)
def test_any_other_exec_error_is_inconclusive(
    monkeypatch: pytest.MonkeyPatch, measured: bool, state: str, injected: bool
) -> None:
    pod = Partitioned(monkeypatch)
    if measured:
        pod.reaches()
    pod.result, pod.state, pod.injected = None, state, injected
    with pytest.raises(
        Inconclusive, match=r"from shop/db to 10\.244\.0\.7:5432.*container not found"
    ):
        pod.reaches()
