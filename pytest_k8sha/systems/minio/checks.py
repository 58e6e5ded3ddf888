"""Lists the checks of MinIO, and checks the servers and drives of the operator's tenants (read-only)."""

from __future__ import annotations

from collections.abc import Iterator

from pytest_k8sha.checks.availability.stateful.storage import REDUNDANCY_CONTROLS
from pytest_k8sha.extension import Cause, Object, Problem, resource_check
from pytest_k8sha.models.workloads.resource_checks import combine
from pytest_k8sha.models.workloads.storage_health import StorageHealthRule
from pytest_k8sha.systems.minio.server_loss import check_server_loss

MIN_SERVERS = 4
"""Servers per pool. With four, an erasure set still accepts writes after losing one."""


def _pool_problems(tenant: Object) -> Iterator[Problem]:
    pools = tenant["spec"].get("pools") or []
    if not pools:
        yield Problem("spec.pools is empty", "no-pool")

    for pool in pools:  # each object is stored in only one pool
        servers = int(pool.get("servers") or 0)
        if servers < MIN_SERVERS:
            message = f"{servers} servers in pool {pool.get('name') or 'without a name'}"
            yield Problem(message, f"few-servers:{pool.get('name', '')}")


def _tenant_problems(tenant: Object) -> Iterator[Problem]:
    yield from _pool_problems(tenant)

    status = tenant.get("status") or {}
    if status.get("healthStatus") != "green":
        health = status.get("healthStatus")
        message = f"its health is {health}" if health else "status.healthStatus is missing"
        yield Problem(message, f"unhealthy:{health or 'unknown'}")
    if status.get("drivesOffline"):
        yield Problem(f"{status['drivesOffline']} drives are offline", "drives-offline")


_TENANTS = StorageHealthRule(
    "minio.min.io/v2",
    "Tenant",
    f"{MIN_SERVERS} servers in each pool, every drive online",
    "give each of its pools four servers or more; replace the drives that are offline",
    _tenant_problems,
)
MINIO = (_TENANTS,)


@resource_check(
    "AVL-STO-003",
    "Every MinIO tenant has four servers, and all of its drives are online",
    api_version=_TENANTS.api_version,
    kind=_TENANTS.kind,
    severity="critical",
    why="With fewer servers, the loss of one server stops all writes.",
    remedy="Add servers to the pools of the tenant, and replace the drives that are offline.",
    controls=REDUNDANCY_CONTROLS,
    rule=_TENANTS.rule,
    all_namespaces=True,
    on_manifests=_pool_problems,
    causes=[
        Cause(
            "minio-not-redundant", "loss", "{object} {has|have} too few servers or offline drives"
        )
    ],
)
def check_tenants(tenant: Object) -> list[Problem]:
    """Each pool needs four servers, and the health of the tenant must be `green`."""
    return combine(_TENANTS.problems(tenant), _TENANTS.remedy)


CHECKS = [check_tenants, check_server_loss]
