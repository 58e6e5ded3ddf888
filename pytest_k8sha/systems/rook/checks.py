"""Checks the daemons, pools and health of Ceph clusters that Rook manages. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.stateful.storage import (
    COPIES,
    REDUNDANCY_CONTROLS,
    judge_all,
    report_problems,
)
from pytest_k8sha.core.durations import seconds
from pytest_k8sha.extension import Cause, NotEvaluated, Problem, check, redact_text
from pytest_k8sha.models.workloads.model import age
from pytest_k8sha.models.workloads.storage_health import StorageHealthRule
from pytest_k8sha.systems.rook.failure_domains import monitor_problems, pool_problems
from pytest_k8sha.systems.rook.fixes import fix_cluster, fix_pools, ready_daemons
from pytest_k8sha.systems.rook.manifest_checks import redundancy
from pytest_k8sha.systems.rook.redundancy import (
    block_pool_problems,
    daemon_problems,
    own_pools,
    skip_external,
    store_problems,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

MAX_HEALTH_AGE = 600.0
"""Seconds after which the reported health is stale, in addition to the health check interval of the CephCluster. By
default the Rook operator checks the health every minute."""


@check(
    "AVL-STO-001",
    "Ceph has three monitors, two managers and three copies on separate nodes, and is healthy",
    severity="critical",
    impact="observe",
    why="Two monitors have no quorum once one is lost, and then no volume accepts writes.",
    remedy="Read `ceph health detail`, and correct the counts in the CephCluster.",
    controls=REDUNDANCY_CONTROLS,
    requires=["kind:cephclusters.ceph.rook.io"],
    causes=[
        Cause("ceph-not-redundant", "loss", "{object} {is|are} unhealthy or not redundant enough")
    ],
    on_manifests=redundancy,
)
def check_ceph(cluster: ConnectedCluster, judge: Judge) -> None:
    """Ceph needs 3 monitors and 2 managers, none of which may share a node. Each pool needs 3
    copies or 2 coding chunks, and must not have `failureDomain: osd`. The status must be
    `HEALTH_OK`.

    The health check must be enabled, and must have run within its interval plus 10 minutes. A
    pool, file system or object store fails in the phase `Failure`.
    """
    judge_all(judge, cluster, CEPH)


@check(
    "AVL-STO-007",
    "Ceph has OSDs in enough hosts or zones for each pool, and no node or zone holds the quorum of its monitors",
    severity="critical",
    impact="observe",
    why="A pool can ask for three zones although its OSDs are in two, and three monitors can run in one zone.",
    remedy="Add OSDs to more hosts or zones, and spread the monitors over them.",
    controls=REDUNDANCY_CONTROLS,
    requires=["kind:cephclusters.ceph.rook.io"],
    causes=[
        Cause(
            "ceph-failure-domains",
            "loss",
            "{object} {is|are} not spread over enough hosts or zones",
        )
    ],
)
def check_failure_domains(cluster: ConnectedCluster, judge: Judge) -> None:
    """Each copy or chunk of a pool needs a host or zone with a ready OSD. A quorum of monitors must
    remain after the loss of any node. If the OSDs span three zones, the monitors and pools must
    also survive the loss of one.

    The check counts OSDs by the labels of their pods, and does not see CRUSH rules that were
    changed in Ceph itself.
    """
    cephs = cluster.snapshot.current("ceph.rook.io/v1", "CephCluster")
    if not cephs:
        raise NotEvaluated("there is no CephCluster")

    for ceph in cephs:
        namespace = ceph["metadata"]["namespace"]
        monitors, osds = (ready_daemons(cluster, namespace, daemon) for daemon in ("mon", "osd"))
        reason = skip_external(ceph)
        if reason:
            judge.skipped(ceph, reason)
        elif not (monitors and osds):
            judge.inconclusive(
                ceph, f"its namespace has {len(monitors)} ready monitors and {len(osds)} ready OSDs"
            )
        else:
            problems = monitor_problems(
                ceph, monitors, osds, cluster.snapshot.current("v1", "Node")
            )
            hosts = ", ".join(sorted(pod["spec"]["nodeName"] for pod in monitors))
            report_problems(judge, ceph, problems, f"its monitors run on {hosts}")
            _judge_pools(cluster, judge, namespace, osds)


def _judge_pools(
    cluster: ConnectedCluster, judge: Judge, namespace: str, osds: list[Object]
) -> None:
    """Judges whether the ready ``osds`` are in enough failure domains for each pool of a Ceph cluster."""
    for kind in ("CephBlockPool", "CephFilesystem", "CephObjectStore"):
        for owner in cluster.snapshot.of_kind("ceph.rook.io", kind):
            if owner["metadata"]["namespace"] != namespace:
                continue

            pools = {"": owner["spec"]} if kind == "CephBlockPool" else own_pools(owner)
            if not pools:
                judge.skipped(owner, _skip_without_pools(owner))
                continue

            problems = [
                problem
                for field, pool in pools.items()
                for problem in pool_problems(pool, field, osds)
            ]
            summary = f"the {len(osds)} ready OSDs are in enough failure domains"
            report_problems(judge, owner, problems, summary)


def _cluster_problems(cluster: Object) -> Iterator[Problem]:
    """Yields the problems of a CephCluster: too few daemons, daemons that may share a node, and its health."""
    spec = cluster["spec"]
    yield from daemon_problems(spec)

    status = cluster.get("status") or {}
    ceph = status.get("ceph") or {}
    health_check = ((spec.get("healthCheck") or {}).get("daemonHealth") or {}).get("status") or {}
    max_age = MAX_HEALTH_AGE + (seconds(str(health_check.get("interval"))) or 0.0)
    if health_check.get("disabled"):
        message = "health is unknown, because spec.healthCheck.daemonHealth.status.disabled is set"
        yield Problem(message, "health-check-disabled")
    elif ceph.get("health") != "HEALTH_OK":
        details = "; ".join(
            f"{code}: {redact_text(detail.get('message', ''))}"
            for code, detail in (ceph.get("details") or {}).items()
        )
        if ceph.get("health"):
            message = f"its health is {ceph['health']}"
        else:
            message = "status.ceph.health is missing"
        if details:
            message += f" ({details})"
        yield Problem(message, f"unhealthy:{ceph.get('health') or 'unknown'}")
    elif ceph.get("lastChecked") and age(ceph["lastChecked"]) > max_age:
        message = (
            f"its health was last checked at {ceph['lastChecked']}: is the Rook operator running?"
        )
        yield Problem(message, "stale-health")


def _skip_without_pools(store: Object) -> str:
    """Returns why a file system or an object store is skipped, or "" if it is judged."""
    if own_pools(store):
        return ""
    return "it defines no replicated or erasure-coded pool"


CEPH = (
    StorageHealthRule(
        "ceph.rook.io/v1",
        "CephCluster",
        f"{COPIES} monitors, 2 managers, HEALTH_OK",
        "set spec.mon.count: 3 and spec.mgr.count: 2; `ceph health detail` shows the cause",
        _cluster_problems,
        skip_external,
        fix_cluster,
    ),
    StorageHealthRule(
        "ceph.rook.io/v1",
        "CephBlockPool",
        f"{COPIES} copies of all data",
        "set spec.replicated.size: 3",
        block_pool_problems,
        fix=fix_pools,
    ),
    *(
        StorageHealthRule(
            "ceph.rook.io/v1",
            kind,
            f"{COPIES} copies of all data",
            "set replicated.size: 3 in the named pool",
            store_problems,
            _skip_without_pools,
            fix_pools,
        )
        for kind in ("CephFilesystem", "CephObjectStore")
    ),
)

CHECKS = [check_ceph, check_failure_domains]
