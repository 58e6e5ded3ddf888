"""Checks LimitRanges: their defaults, and that sizes outside the minimum, the maximum or the ratio are denied."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from fractions import Fraction
from functools import partial
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fair_share.quota_remedies import CLAIM_SIZES, QuotaRemedies
from pytest_k8sha.checks.tenancy.fair_share.sized_pods import COMPUTE, HUGE, STEP, sized
from pytest_k8sha.checks.tenancy.forbidden_requests import creation, positive_control
from pytest_k8sha.checks.tenancy.tenant_objects import claim
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.quantity import format_quantity, parse
from pytest_k8sha.core.verdicts.denial import LIMITS, UNSPECIFIED, attribute, expect_denied
from pytest_k8sha.models.rbac.writers import each_namespace
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.resource_usage.resource_limits import Bounds, bounds, left, quotas
from pytest_k8sha.models.tenants.subjects import about_own_namespace

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

CODES = {
    "below the minimum": "missing-min",
    "above the maximum": "missing-max",
    "over the ratio of limit to request": "missing-max-ratio",
}


@check(
    "TEN-LIM-001",
    "A container without requests and limits gets defaults",
    severity="medium",
    impact="rehearse",
    why="Without requests the scheduler does not know what the pod needs, and the pod is the first to be evicted; "
    "without limits it can use the whole node.",
    remedy="Set default and defaultRequest for cpu and memory in a LimitRange of type Container. A default limit "
    "must be above the requests and the peak usage of the containers that get it.",
    controls=controls.CAPACITY,
    promises=["limits"],
    causes=[Cause("no-resource-quota")],
    on_copy="admission",
)
def judge_defaults(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Sends a pod without resources as a dry run; the server must fill in requests and limits."""
    resource = cluster.resource("v1", "Pod")
    for tenant in each_namespace(tenants):
        try:
            pod = resource.create(pod_variants.pod(tenant), dry_run=True)
        except ApiError as error:
            denial = attribute(error)
            if denial is None or denial.by != UNSPECIFIED:
                raise
            _judge_required_limits(judge, cluster, tenant, str(denial))
            continue

        remedies = QuotaRemedies.read(cluster, tenant.namespace)
        resources = pod["spec"]["containers"][0].get("resources") or {}
        for part, name in product(("requests", "limits"), COMPUTE):
            value = (resources.get(part) or {}).get(name)
            about_own_namespace(judge, tenant).that(
                value is not None,
                f"{tenant.namespace}: {part}.{name} of a container that asks for nothing",
                seen=f"{value} is filled in"
                if value
                else "stays empty: the container is bounded by its node only",
                remedy=remedies.set_defaults(name),
                code=f"missing-default:{part}.{name}",
            )


def _judge_required_limits(
    judge: Judge, cluster: ConnectedCluster, tenant: Tenant, refusal: str
) -> None:
    """Handles a container that a quota denies unless it sets resources: each limit must be required or defaulted. The
    request then defaults to the limit."""
    counting = [quota for quota in quotas(cluster, tenant.namespace) if quota.counts_ordinary_pods]
    required = {resource for quota in counting for resource in quota.hard}
    filled = bounds(cluster, tenant.namespace).default
    remedies = QuotaRemedies.read(cluster, tenant.namespace)
    for name in COMPUTE:
        unlimited = f"limits.{name}" not in required and name not in filled
        observation = f"refused by {refusal}"
        if unlimited:
            observation = f"{observation}; a pod that sets only what the quota requires is admitted without this limit"

        about_own_namespace(judge, tenant).that(
            not unlimited,
            f"{tenant.namespace}: limits.{name} of a container that asks for nothing",
            seen=observation,
            remedy=remedies.set_defaults(name),
            code=f"missing-default:limits.{name}",
        )


@check(
    "TEN-LIM-002",
    "A container below the minimum, above the maximum or over the ratio of limit to request is refused",
    severity="medium",
    impact="rehearse",
    why="A container as large as a node cannot be scheduled; a limit far above its request overcommits the node for "
    "every pod on it.",
    remedy="Set min, max and maxLimitRequestRatio for cpu and memory in a LimitRange of type Container. Running "
    "containers must fit, or their replacements are refused.",
    controls=controls.CAPACITY,
    promises=["limits"],
    causes=[Cause("no-resource-quota")],
    on_copy="admission",
)
def judge_containers(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Sends one container each: below the minimum, above the maximum, over the ratio of limit to request."""
    for tenant in each_namespace(tenants):
        bound = bounds(cluster, tenant.namespace)
        small = {name: bound.small(name) for name in COMPUTE}
        namespace_quotas = quotas(cluster, tenant.namespace)
        control = creation("run a small container", sized(tenant, small, small))
        if not positive_control(judge, cluster.client, control):
            return

        for name in COMPUTE:
            least = bound.least.get(name)
            most = bound.most.get(name)
            tiny = least - STEP[name] if least else STEP[name]
            # Without a maximum, use what the quota has left, so that the quota does not deny it.
            remaining = left(namespace_quotas, f"requests.{name}", f"limits.{name}")
            large = most + STEP[name] if most else remaining or HUGE[name]
            must_deny = partial(_judge_container_size, judge, cluster, tenant, small, name)
            must_deny("below the minimum", tiny, tiny)
            must_deny("above the maximum", large, large)
            # A Pod-level LimitRange does not bound this ratio.
            ratio = f"{name} max limit to request ratio"
            must_deny(
                "over the ratio of limit to request",
                *_sizes_over_ratio(bound, name, remaining),
                ratio,
            )


def _sizes_over_ratio(bound: Bounds, name: str, rest: Fraction | None) -> tuple[Fraction, Fraction]:
    """Returns a limit and a request within minimum and maximum, at a ratio above the bound or as large as possible."""
    request = bound.small(name)
    ratio = bound.ratio.get(name)
    limit = bound.most.get(name) or rest or HUGE[name]
    if ratio and request * ratio < limit:
        limit = min(limit, request * (ratio + 1))
    return limit, request


def _judge_container_size(
    judge: Judge,
    cluster: ConnectedCluster,
    tenant: Tenant,
    small: Mapping[str, Fraction],
    name: str,
    violation: str,
    limit: Fraction,
    request: Fraction,
    naming: str = "",
) -> None:
    """Checks that a LimitRange denies a container with this ``limit`` and ``request`` for the resource ``name``.

    The other resources keep their valid sizes from ``small``. The denial must mention ``naming``,
    or else the resource.
    """
    sizes = f"limit {format_quantity(limit)}, request {format_quantity(request)}"
    with expect_denied(
        about_own_namespace(judge, tenant),
        f"{tenant.namespace}: a container {violation} of {name} ({sizes})",
        by=LIMITS,
        policy=naming or name,
        code=f"{CODES[violation]}:{name}",
        allowed=f"it is admitted: no LimitRange bounds {name} there",
        remedy=QuotaRemedies.read(cluster, tenant.namespace).set_range(name),
    ):
        pod = sized(tenant, {**small, name: limit}, {**small, name: request})
        cluster.resource("v1", "Pod").create(pod, dry_run=True)


@check(
    "TEN-LIM-003",
    "A volume claim that is too small or too large is refused",
    severity="medium",
    impact="rehearse",
    why="A single claim of the whole quota leaves nothing for the tenant's other volumes, and may fill the storage "
    "pool.",
    remedy="Set min and max of storage in a LimitRange of type PersistentVolumeClaim. Existing claims and "
    "volumeClaimTemplates must fit.",
    controls=controls.CAPACITY,
    promises=["limits"],
    causes=[Cause("no-resource-quota")],
    on_copy="admission",
)
def judge_claims(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Sends one PersistentVolumeClaim below the minimum size and one above the maximum, as dry
    runs. A LimitRange must refuse both. As the positive control, a claim of a valid size is
    admitted.
    """
    for tenant in each_namespace(tenants):
        bound = bounds(cluster, tenant.namespace, "PersistentVolumeClaim")
        least = bound.least.get("storage")
        most = bound.most.get("storage")
        remaining = left(quotas(cluster, tenant.namespace), "requests.storage")
        valid_size = least or min(parse("1Gi"), most or parse("1Gi"))
        attempt = creation("claim a volume of a valid size", claim(tenant, valid_size))
        if not positive_control(judge, cluster.client, attempt):
            return

        too_small = least - 1 if least else Fraction(1)
        # Without a maximum, use what the quota has left, so that the quota does not deny it.
        too_large = most + 1 if most else remaining or parse("1Pi")
        sizes = {"below the minimum": too_small, "above the maximum": too_large}
        for violation, size in sizes.items():
            with expect_denied(
                about_own_namespace(judge, tenant),
                f"{tenant.namespace}: a claim {violation} ({format_quantity(size)} bytes)",
                by=LIMITS,
                policy="storage",
                code=f"{CODES[violation]}:storage",
                allowed="it is admitted: no LimitRange bounds claims there",
                remedy=CLAIM_SIZES,
            ):
                cluster.resource("v1", "PersistentVolumeClaim").create(
                    claim(tenant, size), dry_run=True
                )
