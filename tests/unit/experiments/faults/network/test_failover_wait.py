"""Which partitions between pods last until a failover can have happened."""

from unittest.mock import MagicMock

import pytest

from pytest_k8sha.api import network
from pytest_k8sha.core import clock
from pytest_k8sha.experiments.faults.blocks import failover
from pytest_k8sha.experiments.probes.fault_events import FaultObserver, observing


def pod(name):
    owner = {"kind": "StatefulSet", "name": name.partition("-")[0], "controller": True}
    metadata = {"name": name, "namespace": "shop", "uid": name, "ownerReferences": [owner]}
    return {"metadata": metadata}


PODS = {
    "statefulset/db": [pod("db-0"), pod("db-1")],
    "pod/db-0": [pod("db-0")],
    "pod/db-1": [pod("db-1")],
    "statefulset/api": [pod("api-0")],
}


def workload_of(reference):
    workload = MagicMock(pods=lambda: PODS[reference], select=lambda _: PODS[reference][:1])
    workload.__str__.return_value = reference
    workload.successor_test.return_value = lambda: False
    return workload


@pytest.mark.parametrize(
    ("target", "peer", "waits"),
    [
        ("statefulset/db", None, True),
        ("pod/db-0", "statefulset/db", True),
        ("pod/db-0", "pod/db-1", True),
        ("statefulset/api", "statefulset/db", False),
    ],
)
def test_only_a_partition_between_members_waits(monkeypatch, fake_clock, target, peer, waits):
    for name in ("Experiment", "NetworkEngine", "await_workload"):
        monkeypatch.setattr(network, name, MagicMock())
    began = clock.now()

    partition = network.injected(
        MagicMock(), "partitioned", workload_of, target, None, peer, action="partition"
    )
    with observing(FaultObserver()), partition:
        pass

    assert (clock.now() - began >= failover.TIMEOUT - 1) is waits
