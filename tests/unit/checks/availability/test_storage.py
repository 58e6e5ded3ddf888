"""What makes a storage system of Rook, Longhorn or MinIO whole. What these systems write is in `assumptions.yaml`."""

from __future__ import annotations

from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from ci.generators import systems
from pytest_k8sha.checks.availability.stateful import storage
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.extension import StorageHealthRule
from pytest_k8sha.models.workloads.resource_checks import Problem
from pytest_k8sha.systems.longhorn import checks as longhorn
from pytest_k8sha.systems.minio import checks as minio
from pytest_k8sha.systems.rook import checks as rook
from pytest_k8sha.systems.rook.fixes import fix_cluster
from tests import detection

ROOK, LONGHORN, MINIO = (systems.load(name) for name in ("rook", "longhorn", "minio"))
HEALTHY, DEGRADED, FAULTED, UNKNOWN = LONGHORN.each("health")

THREE, TWO, CODED = (
    {"replicated": {"size": 3}},
    {"replicated": {"size": 2}},
    {"erasureCoded": {"codingChunks": 2}},
)


def judged(
    kind: str,
    spec: dict[str, Any],
    status: dict[str, Any] | None = None,
    systems: tuple[StorageHealthRule, ...] = rook.CEPH,
) -> tuple[Verdict, list[str]]:
    """The verdict and the cause codes of one object, in a cluster that serves no other kind."""
    one = {
        "kind": kind,
        "metadata": {"name": "one", "namespace": "rook"},
        "spec": spec,
        "status": status or {},
    }
    served = [SimpleNamespace(api_version=systems[0].api_version, kind=kind)]
    cluster: Any = SimpleNamespace(
        client=SimpleNamespace(discovery=SimpleNamespace(kinds=served)),
        resource=lambda *_: SimpleNamespace(list=lambda: [one]),
        snapshot=SimpleNamespace(current=lambda *_: []),
    )
    judge = Judge()
    storage.judge_all(judge, cluster, systems)
    return judge.conclude()[0], detection.codes(judge)


@pytest.mark.parametrize(
    ("kind", "spec", "verdict", "code"),
    [
        (
            "CephFilesystem",
            {"metadataPool": THREE, "dataPools": [THREE, CODED]},
            Verdict.PASSED,
            "",
        ),
        (
            "CephFilesystem",
            {"metadataPool": TWO, "dataPools": [THREE]},
            Verdict.FAILED,
            "few-copies:metadataPool",
        ),
        (
            "CephFilesystem",
            {"metadataPool": THREE, "dataPools": [THREE, TWO]},
            Verdict.FAILED,
            "few-copies:dataPools[1]",
        ),
        ("CephObjectStore", {"metadataPool": THREE, "dataPool": CODED}, Verdict.PASSED, ""),
        (
            "CephObjectStore",
            {"metadataPool": THREE, "dataPool": TWO},
            Verdict.FAILED,
            "few-copies:dataPool",
        ),
        (
            "CephObjectStore",
            {"dataPool": {**CODED, "failureDomain": "osd"}},
            Verdict.FAILED,
            "failure-domain-osd:dataPool",
        ),
        (
            "CephFilesystem",
            {"metadataPool": {**THREE, "failureDomain": "osd"}},
            Verdict.FAILED,
            "failure-domain-osd:metadataPool",
        ),
        ("CephBlockPool", {**THREE, "failureDomain": "zone"}, Verdict.PASSED, ""),
        (
            "CephBlockPool",
            {"replicated": {"size": 3, "replicasPerFailureDomain": 3}},
            Verdict.FAILED,
            "single-failure-domain",
        ),
        ("CephBlockPool", CODED, Verdict.PASSED, ""),
        (
            "CephBlockPool",
            {"erasureCoded": {"codingChunks": 1}},
            Verdict.FAILED,
            "few-coding-chunks",
        ),
        ("CephObjectStore", {"zone": {"name": "a"}}, Verdict.NOT_EVALUATED, ""),
    ],
)
def test_every_pool_has_three_copies(
    kind: str, spec: dict[str, Any], verdict: Verdict, code: str
) -> None:
    """Or two coding chunks, on separate nodes; also the pools of file systems and object stores."""
    assert judged(kind, spec) == (verdict, [code] if code else [])


@pytest.mark.parametrize(
    ("checked", "verdict"),
    [
        ({}, Verdict.PASSED),
        ({"lastChecked": "now"}, Verdict.PASSED),
        ({"lastChecked": "2026-01-01T00:00:00Z"}, Verdict.FAILED),
    ],
)
def test_an_old_health_is_none(checked: dict[str, str], verdict: Verdict) -> None:
    """HEALTH_OK stays in the status when the operator does not ask Ceph any more."""
    spec = {"mon": {"count": 3}, "mgr": {"count": 2}}
    checked = {
        key: clock.wall().isoformat() if value == "now" else value for key, value in checked.items()
    }
    assert (
        judged("CephCluster", spec, {"ceph": {"health": ROOK["health"], **checked}})[0] is verdict
    )


def test_an_interval_of_rook_makes_no_health_old() -> None:
    """`healthCheck.daemonHealth.status` of a CephCluster sets how often the operator asks for the health, and whether
    it does so at all (rook, pkg/operator/ceph/cluster/cephstatus.go and monitoring.go)."""
    spec: dict[str, Any] = {"mon": {"count": 3}, "mgr": {"count": 2}}
    checked = (clock.wall() - timedelta(minutes=50)).isoformat()
    status = {"ceph": {"health": ROOK["health"], "lastChecked": checked}}
    for setting, expected in (
        ({"interval": "1h"}, (Verdict.PASSED, [])),
        ({"interval": "60s"}, (Verdict.FAILED, ["stale-health"])),
        ({"disabled": True}, (Verdict.FAILED, ["health-check-disabled"])),
    ):
        assert (
            judged(
                "CephCluster",
                {**spec, "healthCheck": {"daemonHealth": {"status": setting}}},
                status,
            )
            == expected
        )


def test_numbers_that_a_cephcluster_leaves_to_rook() -> None:
    """Three monitors are enough; of the managers there is one."""
    assert judged("CephCluster", {}, {"ceph": {"health": ROOK["health"]}}) == (
        Verdict.FAILED,
        ["few-daemons:mgr"],
    )


@pytest.mark.parametrize(
    ("state", "robustness", "verdict"),
    [
        ("attached", HEALTHY, Verdict.PASSED),
        ("attached", DEGRADED, Verdict.FAILED),
        ("attached", UNKNOWN, Verdict.FAILED),  # its engine does not answer
        ("attaching", UNKNOWN, Verdict.PASSED),
        ("detaching", UNKNOWN, Verdict.PASSED),
        ("detached", UNKNOWN, Verdict.PASSED),
        ("detached", FAULTED, Verdict.FAILED),
        ("creating", "", Verdict.PASSED),
    ],
)
def test_a_volume_of_longhorn_has_a_health_while_it_is_attached(
    state: str, robustness: str, verdict: Verdict
) -> None:
    """A pod that is just starting or ending makes no volume sick (longhorn, controller/volume_controller.go)."""
    status = {"state": state, "robustness": robustness}
    assert judged("Volume", {"numberOfReplicas": 3}, status, longhorn.LONGHORN)[0] is verdict


@pytest.mark.parametrize(("parity", "verdict"), [(2, Verdict.PASSED), (1, Verdict.FAILED)])
def test_a_sharded_volume_has_one_replica(parity: int, verdict: Verdict) -> None:
    """Longhorn refuses any other number (webhook/resources/volume/validator.go): its parity chunks bear the loss."""
    kind, chunks = LONGHORN.each("sharded")
    spec = {"numberOfReplicas": 1, "dataLayout": {"type": kind, "dataChunks": 4, chunks: parity}}
    found, codes = judged(
        "Volume", spec, {"state": "attached", "robustness": HEALTHY}, longhorn.LONGHORN
    )
    assert found is verdict, codes


@pytest.mark.parametrize(
    ("servers", "verdict"),
    [((4, 4), Verdict.PASSED), ((2, 2), Verdict.FAILED), ((8, 1), Verdict.FAILED)],
)
def test_every_pool_of_minio_can_lose_a_server(servers: tuple[int, ...], verdict: Verdict) -> None:
    """An object is in one pool alone: the servers of the others do not help it."""
    pools = [
        {"name": f"pool-{number}", MINIO["servers"]: count} for number, count in enumerate(servers)
    ]
    found, codes = judged(
        "Tenant", {"pools": pools}, {"healthStatus": MINIO["healthy"]}, minio.MINIO
    )
    assert found is verdict, codes


@pytest.mark.parametrize(
    ("check", "system", "spec", "status"),
    [
        (
            longhorn.check_volumes,
            *longhorn.LONGHORN,
            {"numberOfReplicas": 3},
            {"robustness": HEALTHY},
        ),
        (
            longhorn.check_volumes,
            *longhorn.LONGHORN,
            {"numberOfReplicas": 1},
            {"robustness": DEGRADED},
        ),
        (
            minio.check_tenants,
            *minio.MINIO,
            {"pools": [{"servers": 4}]},
            {"healthStatus": MINIO["healthy"]},
        ),
        (minio.check_tenants, *minio.MINIO, {"pools": [{"servers": 2}]}, {"drivesOffline": 1}),
    ],
)
def test_a_resource_check_reports_one_finding_for_each_object(
    check: Any, system: StorageHealthRule, spec: dict[str, Any], status: dict[str, Any]
) -> None:
    """The finding equals that of `judge_all`, so stored baselines and exceptions still match it."""
    obj = {
        "kind": system.kind,
        "metadata": {"name": "data", "namespace": "storage"},
        "spec": spec,
        "status": status,
    }
    cluster: Any = SimpleNamespace(
        client=SimpleNamespace(discovery=SimpleNamespace(kinds=[system])),
        resource=lambda *_: SimpleNamespace(list=lambda: [obj]),
    )
    actual, expected = Judge(), Judge()
    check(cluster, actual)
    storage.judge_all(expected, cluster, [system])
    assert [finding.as_dict() for finding in actual.findings] == [
        finding.as_dict() for finding in expected.findings
    ]


STORAGE_NODES = {"matchExpressions": [{"key": "role", "operator": "Exists"}]}
AFFINITY = {
    "nodeAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [STORAGE_NODES]}
    }
}
TAINTED = {"taints": [{"key": "storage", "effect": "NoSchedule"}]}


@pytest.mark.parametrize(
    ("third_node", "placement", "has_fix"),
    [
        ({}, {}, True),
        ({"unschedulable": True}, {}, False),
        (TAINTED, {}, False),
        (TAINTED, {"all": {"tolerations": [{"key": "storage", "operator": "Exists"}]}}, True),
        ({}, {"mon": AFFINITY}, False),
        ({}, {"all": {"topologySpreadConstraints": [{}]}}, False),
    ],
)
def test_more_monitors_need_nodes_that_can_run_them(
    third_node: dict[str, Any], placement: dict[str, Any], *, has_fix: bool
) -> None:
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    nodes = [
        {"metadata": {"name": str(n)}, "spec": spec, "status": ready}
        for n, spec in enumerate([{}, {}, third_node])
    ]
    cluster: Any = SimpleNamespace(snapshot=SimpleNamespace(current=lambda *_: nodes))
    ceph = {
        "apiVersion": "ceph.rook.io/v1",
        "kind": "CephCluster",
        "metadata": {"name": "ceph", "namespace": "rook"},
    }
    state = {
        "spec": {"mon": {"count": 1}, "placement": placement},
        "status": {"ceph": {"health": ROOK["health"]}},
    }
    assert (
        bool(fix_cluster(cluster, {**ceph, **state}, Problem("1 mon", "few-daemons:mon")))
        is has_fix
    )
