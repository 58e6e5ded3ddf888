"""New nodes fail only for a difference that matters to the pods of the old ones."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from pytest_k8sha.checks.availability.node_pools import differences
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.models.restarts.lookup import Lookup
from pytest_k8sha.models.workloads.model import Inventory, Workload
from pytest_k8sha.systems.eks.pod_addresses import shortages
from tests.unit.whatif.test_every_pod import READY, obj, owned, web

NOW = datetime(2026, 1, 9, tzinfo=UTC).timestamp()
GROUP = "eks.amazonaws.com/nodegroup"
KARPENTER = "karpenter.sh/nodepool"
SMALL_DISK = {"ephemeral-storage": "20Gi"}
LESS_DISK = ["less-allocatable:ephemeral-storage"]
TAINTS = [{"key": "reserved", "effect": "NoSchedule"}]
GPU = {"example.com/gpu": "1"}


def node(day, pool="workers", *, key=GROUP, size="r6i.xlarge", labels=(), has=(), **spec):
    """A node that was created on a day of January, which is also its name."""
    labels = {key: pool, "node.kubernetes.io/instance-type": size, **dict(labels)}
    allocatable = {"ephemeral-storage": "100Gi", "memory": "30Gi", "pods": "110", **dict(has)}
    status = READY | {"allocatable": allocatable}
    created = f"2026-01-0{day}T00:00:00Z"
    return obj("Node", str(day), spec, status, labels=labels, creationTimestamp=created)


def codes(*nodes, pods=(), others=(), **spec):
    deployment, pod = owned(web(**spec), "1")
    inventory = Inventory(workloads=[Workload(deployment)], pods=[pod, *pods], nodes=list(nodes))
    lookup = Lookup(lambda _, kind: [other for other in others if other["kind"] == kind])
    return [f.code for f in differences.findings(inventory, lookup, NOW) if f.is_failed]


@pytest.mark.parametrize("key", [GROUP, KARPENTER, "worker.gardener.cloud/pool"])
@pytest.mark.parametrize("has", [SMALL_DISK, {"memory": "20Gi"}, {"pods": "58"}])
def test_less_of_a_resource_fails_only_for_the_same_instance_type(key, has):
    assert codes(node(1, key=key), node(2, key=key, has=has)) == [f"less-allocatable:{min(has)}"]
    assert not codes(node(1, key=key), node(2, key=key, has=has, size="m6i.large"))


def test_upgrades_larger_nodes_and_mixed_pools_pass():
    assert not codes(node(1), node(2, has={"memory": "29Gi", "ephemeral-storage": "90Gi"}))
    assert not codes(node(1, has=SMALL_DISK), node(2))
    assert not codes(node(1), node(2, has=SMALL_DISK), node(3), node(4, has=SMALL_DISK))


def test_a_pool_is_compared_only_with_the_one_that_it_replaces():
    retired = [node(day, "first", unschedulable=True) for day in (1, 2)]
    small = node(3, "second", has=SMALL_DISK)
    special = node(4, "tools", has=SMALL_DISK, taints=TAINTS)

    assert codes(*retired, small, special) == LESS_DISK
    assert not codes(*retired, node(3, "second"), special)
    assert not codes(node(1, "first"), node(2, "first"), small)
    assert not codes(retired[0], small), "one node is cordoned for a repair"


@pytest.mark.parametrize(
    ("old", "new", "need", "code"),
    [
        ({"labels": {"disk": "ssd"}}, {}, {"nodeSelector": {"disk": "ssd"}}, "missing-label:disk"),
        ({}, {"taints": TAINTS}, {}, "new-taint:reserved"),
        (
            {"has": GPU},
            {},
            {"container": {"resources": {"requests": GPU}}},
            "missing-resource:example.com/gpu",
        ),
    ],
)
def test_a_difference_fails_if_a_pod_depends_on_it(old, new, need, code):
    older = [node(1, **old), node(2, **old)]
    mixed = [
        node(day, key=KARPENTER, **settings) for day, settings in enumerate((old, old, new), 1)
    ]

    assert codes(*older, node(3, **new), **need) == [code]
    assert not codes(*older, node(3, **new), tolerations=[{"operator": "Exists"}])
    assert not codes(*older, node(9, **new), **need), "it has just joined"
    assert not codes(*mixed, **need)


def test_a_new_node_may_be_in_another_zone():
    nodes = [node(day, labels={ZONE: zone}) for day, zone in enumerate("aab", 1)]

    assert not codes(*nodes, nodeSelector={ZONE: "a"})


def test_a_missing_driver_fails_if_a_pod_mounts_its_volume():
    drivers = [obj("CSINode", n, {"drivers": [{"name": "disks"}]}, namespace="") for n in "12"]
    nodes = [node(day) for day in (1, 2, 3)]
    volumes = [{"name": "data", "csi": {"driver": "disks"}}]

    assert codes(*nodes, others=drivers, volumes=volumes) == ["missing-driver:disks"]
    assert not codes(*nodes, others=drivers)


def test_another_architecture_fails_if_pods_crash_only_there():
    old = node(1, labels={"kubernetes.io/arch": "amd64"})
    new = node(2, labels={"kubernetes.io/arch": "arm64"})
    crashing = {"containerStatuses": [{"state": {"waiting": {"reason": "CrashLoopBackOff"}}}]}

    assert codes(old, new, pods=owned(web(), "2", status=crashing)[1:]) == ["other-architecture"]
    assert not codes(old, new, pods=owned(web(), "2")[1:])


@pytest.mark.parametrize(
    ("delegation", "size", "verdict"),
    [
        ("false", "r6i.xlarge", "failed"),
        ("false", "r6i.4xlarge", "passed"),
        ("false", "x9.large", "not evaluated"),
        ("true", "r6i.xlarge", "not evaluated"),
        ("redacted-1f2e", "r6i.xlarge", "not evaluated"),
    ],
)
def test_the_vpc_cni_needs_an_address_for_each_pod_of_a_node(delegation, size, verdict):
    spec = web(container={"env": [{"name": "ENABLE_PREFIX_DELEGATION", "value": delegation}]})[
        "spec"
    ]
    agent = obj("DaemonSet", "aws-node", spec, namespace="kube-system")
    inventory = Inventory(nodes=[node(1, size=size)], objects=lambda *_: [agent])

    assert [finding.verdict for finding in shortages(inventory)] == [verdict]
