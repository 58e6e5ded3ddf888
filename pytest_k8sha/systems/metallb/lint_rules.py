"""The rules for MetalLB's pools, and for the Services that request an address from them."""

from collections.abc import Iterator
from ipaddress import ip_address

from pytest_k8sha.extension import (
    AddressRange,
    FieldPath,
    Finding,
    LintRules,
    Object,
    Scope,
    annotations_of,
    labels_of,
    lint_rule,
    name_of,
    redact_text,
    selects,
    value_at,
)
from pytest_k8sha.lint.for_systems.network_rules import POOL, RANGES, range_mistakes
from pytest_k8sha.models.network import address_ranges
from pytest_k8sha.systems.metallb.address_ranges import GROUP, ranges_of

PREFIXES = ("metallb.io/", "metallb.universe.tf/")


def advertisements(scope: Scope) -> list[Object]:
    return [*scope.objects(GROUP, "L2Advertisement"), *scope.objects(GROUP, "BGPAdvertisement")]


def _selects(advertisement: Object, pool: Object) -> bool:
    # MetalLB reads only its own namespace. A manifest without one may be applied there.
    namespaces = {value_at(obj, "metadata.namespace") for obj in (advertisement, pool)}
    if len(namespaces) > 1 and all(namespaces):
        return False

    names = value_at(advertisement, "spec.ipAddressPools") or ()
    selectors = value_at(advertisement, "spec.ipAddressPoolSelectors") or ()
    return (
        not (names or selectors)
        or name_of(pool) in names
        or any(selects(s, labels_of(pool)) for s in selectors)
    )


def _contains(pool: Object, address: str) -> bool:
    single = AddressRange("load-balancers", f"{address}-{address}", "")
    return any(entry.overlaps(single) for entry in ranges_of(pool))


def pool_mistakes(pool: Object, scope: Scope) -> Iterator[Finding]:
    """Yields the mistakes of an IPAddressPool: invalid or overlapping ranges, and no advertisement."""
    at = FieldPath(pool, ("spec", "addresses"))
    ranges = ranges_of(pool)
    yield from range_mistakes(((entry, at / index) for index, entry in enumerate(ranges)), ())

    for other in scope.objects(GROUP, "IPAddressPool"):
        if name_of(other) >= name_of(pool):  # each pair is reported once
            continue
        if any(own.overlaps(foreign) for own in ranges for foreign in ranges_of(other)):
            message = (
                f"it overlaps IPAddressPool {name_of(other)}, so MetalLB rejects the configuration"
            )
            yield RANGES.failed("pools-overlap", at, message, "put each address into one pool")

    for node in scope.objects("", "Node"):
        entries = value_at(node, "status.addresses") or ()
        addresses = [entry["address"] for entry in entries if entry["type"] == "InternalIP"]
        if any(_contains(pool, address) for address in addresses):
            message = f"it contains the address of node {name_of(node)}, so MetalLB rejects the configuration"
            yield RANGES.failed("node-in-pool", at, message, "remove that address from the pool")

    # Without any advertisement, another program may announce the addresses.
    announced = advertisements(scope)
    if announced and not any(_selects(advertisement, pool) for advertisement in announced):
        message = (
            "no L2Advertisement or BGPAdvertisement selects it, so its addresses are not announced"
        )
        remedy = "add it to ipAddressPools of an advertisement in the same namespace"
        yield POOL.failed("not-advertised", at, message, remedy, "warning")


@lint_rule(RANGES, POOL, kinds=[(GROUP, "IPAddressPool")])
def _pool(pool: Object, scope: Scope) -> Iterator[Finding]:
    yield from pool_mistakes(pool, scope)
    at = FieldPath(pool, ("spec", "addresses"))
    neighbours = address_ranges.manifest_reader(scope.objects)
    valid = [(entry, at / index) for index, entry in enumerate(ranges_of(pool)) if entry.networks]
    yield from range_mistakes(valid, address_ranges.ranges_of(neighbours))


def annotation_of(service: Object, name: str) -> str:
    return next(
        filter(None, (annotations_of(service).get(prefix + name) for prefix in PREFIXES)), ""
    )


@lint_rule(POOL, kinds=[("", "Service")])
def service_mistakes(service: Object, scope: Scope) -> Iterator[Finding]:
    """Yields the mistakes in the pool and the addresses that a Service requests.

    The manifests may have only some of the pools, so a request that fits none is a warning.
    """
    pools = {name_of(pool): pool for pool in scope.objects(GROUP, "IPAddressPool")}
    annotation = annotation_of(service, "loadBalancerIPs")
    field = value_at(service, "spec.loadBalancerIP") or ""
    at = FieldPath(service, ("metadata", "annotations"))
    pool = annotation_of(service, "address-pool")
    if value_at(service, "spec.type") != "LoadBalancer" or "$" in annotation + field + pool:
        return

    if annotation and field:
        message = "MetalLB assigns no address to a Service with both spec.loadBalancerIP and the annotation"
        yield POOL.failed("two-requests", at, message, "remove spec.loadBalancerIP")

    if value_at(service, "spec.loadBalancerClass") and not (annotation or pool):
        return  # it may belong to another controller

    if pools and pool and pool not in pools:
        message = f"there is no IPAddressPool {pool}"
        remedy = f"create it, or use one of: {', '.join(pools)}"
        yield POOL.failed("unknown-pool", at, message, remedy, "warning")

    # Other load balancers read spec.loadBalancerIP too, so it counts only if there are pools.
    requested = annotation
    if pools and not annotation:
        requested = field

    candidates = [pools[pool]] if pool in pools else list(pools.values())
    for text in requested.split(","):
        address = text.strip()
        if address:
            yield from _address_mistakes(address, candidates, at)


def _address_mistakes(address: str, pools: list[Object], at: FieldPath) -> Iterator[Finding]:
    try:
        ip_address(address)
    except ValueError:
        message = f"{redact_text(address, 'value')!r} is not an IP address"
        yield POOL.failed("invalid-address", at, message, "write it without a prefix length")
        return

    if pools and not any(_contains(pool, address) for pool in pools):
        names = " or ".join(name_of(pool) for pool in pools)
        message = f"it requests {address}, which is not in the pool {names}"
        remedy = "request an address of a pool"
        yield POOL.failed("address-outside-pools", at, message, remedy, "warning")


LINT_RULES = [LintRules.of(__name__)]
