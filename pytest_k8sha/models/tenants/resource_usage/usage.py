"""Computes each tenant's quota usage, resource requests and cost.

``cost = amount * price * hours``. The amount is what the tenant's pods and claims currently *request*, because a
request is reserved whether it is used or not; price and hours come from the price file.
Terminated pods request nothing.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.quantity import format_quantity, parse
from pytest_k8sha.models.tenants.resource_usage.resource_limits import quotas

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.models.tenants.resource_usage.prices import Prices
    from pytest_k8sha.models.tenants.tenant import Tenant

QUOTAS, COSTS = "use of quotas", "cost"
"""The names of the two tables in a record."""

GIB = Fraction(2**30)
ITEMS: dict[str, tuple[str, Fraction, str]] = {
    "cpu": ("CPU", Fraction(1), "cpu"),
    "memory": ("GiB", GIB, "memory"),
    "storage": ("GiB", GIB, "storage"),
    "load balancers": ("each", Fraction(1), "loadBalancer"),
}
"""The billed resources: the unit, its size as a quantity, and the name of the price."""


@dataclass(frozen=True)
class Thresholds:
    """Fractions of a quota, from 0 to 1. Usage is reported at ``warn`` and fails at ``full``."""

    warn: Fraction = Fraction(80, 100)
    full: Fraction = Fraction(90, 100)

    def state(self, share: Fraction) -> str:
        """``ok``, ``warning`` or ``full``."""
        if share >= self.full:
            return "full"
        return "warning" if share >= self.warn else "ok"


@dataclass(frozen=True)
class Use:
    """The usage of one resource in one quota. A limit of 0 is a prohibition and has no usage. ``counted``: the quota's
    status has a value; without one, the usage is unknown."""

    tenant: str
    namespace: str
    quota: str
    resource: str
    used: Fraction
    hard: Fraction
    counted: bool = True

    @property
    def share(self) -> Fraction:
        return self.used / self.hard

    @property
    def percent(self) -> float:
        return round(float(self.share * 100), 1)

    def row(self, thresholds: Thresholds) -> dict[str, Any]:
        """One row of the table `QUOTAS`."""
        return {
            "tenant": self.tenant,
            "namespace": self.namespace,
            "quota": self.quota,
            "resource": self.resource,
            "used": format_quantity(self.used),
            "hard": format_quantity(self.hard),
            "percent": self.percent,
            "state": thresholds.state(self.share) if self.counted else "unknown",
        }


def uses(cluster: ConnectedCluster, tenants: Iterable[Tenant]) -> list[Use]:
    """Returns the usage of every quota in every namespace. Raises `ApiError` and `TransportError`."""
    found: list[Use] = []
    for tenant in tenants:
        for namespace in tenant.namespaces:
            found += _uses_in(cluster, tenant, namespace)
    return found


def _uses_in(cluster: ConnectedCluster, tenant: Tenant, namespace: str) -> Iterator[Use]:
    for quota in quotas(cluster, namespace):
        for resource, hard in sorted(quota.hard.items()):
            if hard:
                used = quota.used.get(resource, Fraction(0))
                counted = resource in quota.used
                yield Use(tenant.name, namespace, quota.name, resource, used, hard, counted)


def counts_unknown_kind(cluster: ConnectedCluster, resource: str) -> bool:
    """Whether a quota counts objects of a kind that the server does not have."""
    prefix, _, kind = resource.rpartition("/")
    # If discovery failed for an API group, the kind may exist all the same.
    if prefix != "count" or cluster.client.discovery.unavailable:
        return False
    return all(kind != served_kind.qualified for served_kind in cluster.kinds)


def amounts(cluster: ConnectedCluster, tenant: Tenant) -> dict[str, Fraction]:
    """Returns the tenant's total requests in all its namespaces, keyed like `ITEMS`, in API units."""
    totals = dict.fromkeys(ITEMS, Fraction(0))
    for namespace in tenant.namespaces:
        for pod in cluster.snapshot.current("v1", "Pod", namespace):
            if is_terminated(pod):
                continue
            requests = pod_resources.requests(pod["spec"])
            for resource in ("cpu", "memory"):
                totals[resource] += requests.get(resource, 0)

        for claim in cluster.snapshot.current("v1", "PersistentVolumeClaim", namespace):
            totals["storage"] += _amount(
                (claim["spec"].get("resources") or {}).get("requests"), "storage"
            )

        services = cluster.snapshot.current("v1", "Service", namespace)
        totals["load balancers"] += sum(
            service["spec"].get("type") == "LoadBalancer" for service in services
        )
    return totals


def _amount(quantities: Mapping[str, Any] | None, resource: str) -> Fraction:
    return parse((quantities or {}).get(resource, 0))


def bill(tenant: str, amount: Mapping[str, Fraction], prices: Prices) -> list[dict[str, Any]]:
    """Returns one tenant's rows of the table `COSTS`. Each row is rounded to cents, so that the rows add up."""
    rows = []
    for item, (unit, size, name) in ITEMS.items():
        price = getattr(prices.prices, name)
        count = amount[item] / size
        cost = count * Fraction(str(price)) * Fraction(str(prices.hours))
        rows.append(
            {
                "tenant": tenant,
                "item": item,
                "amount": round(float(count), 3),
                "unit": unit,
                "price": price,
                "hours": prices.hours,
                "cost": float(round(cost, 2)),
                "currency": prices.currency,
            }
        )
    return rows


def bills(
    cluster: ConnectedCluster, tenants: Sequence[Tenant], prices: Prices
) -> list[dict[str, Any]]:
    """The rows of every tenant."""
    return [
        row for tenant in tenants for row in bill(tenant.name, amounts(cluster, tenant), prices)
    ]
