"""The rules for Calico's IP pools, in an IPPool or in the operator's Installation, and for FelixConfiguration."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from ipaddress import ip_network

from pytest_k8sha.extension import FieldPath, Finding, Object, Scope, lint_rule, name_of, value_at
from pytest_k8sha.lint.for_systems.network_addons import (
    BAD_POOL,
    NO_EFFECT,
    NO_ROUTES,
    NOT_REDUNDANT,
    REJECTED,
    RELEASE_KINDS,
    inline_values,
    unknown_fields,
    value_of,
)
from pytest_k8sha.systems.calico.network_addons import GROUPS
from pytest_k8sha.systems.calico.objects import OPERATOR_GROUP, of_kind, selector_mistakes

MODES = ("Never", "Always", "CrossSubnet")
POOL_CHOICES = {"ipipMode": MODES, "vxlanMode": MODES, "natOutgoing": (True, False)}
INSTALLATION_CHOICES = {
    "encapsulation": ("IPIP", "IPIPCrossSubnet", "VXLAN", "VXLANCrossSubnet", "None"),
    "natOutgoing": ("Enabled", "Disabled"),
}
POOL_FIELDS = {
    "cidr",
    "blockSize",
    "allowedUses",
    "assignmentMode",
    "disabled",
    "disableBGPExport",
    *POOL_CHOICES,
    "nodeSelector",
    "namespaceSelector",
}
BLOCK_SIZES = {4: (20, 26, 32), 6: (116, 122, 128)}
"""The smallest, the default and the largest prefix length of a block, by IP version."""
FAILSAFE_PORTS = {179: "BGP", 5473: "Typha"}


def uses(pool: Object, mode: str) -> bool:
    """Returns whether a pool turns on an encapsulation. ``mode`` is ``ipipMode`` or ``vxlanMode``."""
    return value_at(pool, f"spec.{mode}") in MODES[1:]


def overlap(first: object, second: object) -> bool:
    """Returns whether two CIDRs have an address in common; false if one is invalid."""
    try:
        networks = [ip_network(str(cidr), strict=False) for cidr in (first, second)]
    except ValueError:
        return False
    return networks[0].version == networks[1].version and networks[0].overlaps(networks[1])


def _shared_pool_mistakes(
    spec: Object,
    at: FieldPath,
    choices: Mapping[str, Sequence[object]],
    occupied: Mapping[str, object],
) -> Iterator[Finding]:
    """Checks what an IPPool and a pool of an Installation have in common.

    ``choices`` has the allowed values by field. ``occupied`` has the ranges that the pool must not overlap, by their
    description.
    """
    yield from selector_mistakes(spec, at, BAD_POOL)
    yield from _invalid_choices(spec, at, choices)

    cidr = str(spec.get("cidr", ""))
    if "$" in cidr:  # a variable that is not substituted yet
        return

    try:
        network = ip_network(cidr)
    except ValueError as error:
        remedy = "write a network such as 10.244.0.0/16"
        yield BAD_POOL.failed("invalid-cidr", at / "cidr", str(error), remedy)
        return

    smallest, default, largest = BLOCK_SIZES[network.version]
    size = spec.get("blockSize") or default
    if not smallest <= size <= largest:
        message = f"blockSize cannot be {size}"
        remedy = f"use {smallest} to {largest}"
        yield BAD_POOL.failed("invalid-block-size", at / "blockSize", message, remedy)
    elif network.prefixlen > size and not spec.get("disabled"):
        message = f"the pool {cidr} is smaller than one block of /{size}"
        remedy = "use a larger pool, or smaller blocks"
        yield BAD_POOL.failed("smaller-than-block", at / "cidr", message, remedy)

    for description, other in occupied.items():
        if overlap(cidr, other):
            message = f"{cidr} overlaps {other}, {description}"
            remedy = "create a pool with an unused range, disable this one, and move its pods before you delete it"
            yield BAD_POOL.failed("overlap", at / "cidr", message, remedy)


def _invalid_choices(
    spec: Object, at: FieldPath, choices: Mapping[str, Sequence[object]]
) -> Iterator[Finding]:
    for name, allowed in choices.items():
        value = spec.get(name, "")
        if value == "" or value in allowed or "$" in str(value):
            continue

        message = f"{name} cannot be {value}"
        remedy = f"use one of {', '.join(map(_as_yaml, allowed))}"
        yield BAD_POOL.failed(f"invalid-value:{name}", at / name, message, remedy)


def _as_yaml(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


@lint_rule(BAD_POOL, kinds=[(group, "IPPool") for group in GROUPS])
def pool_mistakes(pool: Object, scope: Scope) -> Iterator[Finding]:
    """Checks the fields of an IPPool, and that it overlaps neither another pool nor the Services."""
    spec = pool.get("spec") or {}
    at = FieldPath(pool, ("spec",))
    # Two pools that overlap are reported once, at the one whose name sorts last.
    earlier = (other for other in of_kind(scope, "IPPool") if name_of(other) < name_of(pool))
    occupied = {
        f"the range of IPPool {name_of(other)}": value_at(other, "spec.cidr") for other in earlier
    }
    for configuration in of_kind(scope, "BGPConfiguration"):
        for index, entry in enumerate(value_at(configuration, "spec.serviceClusterIPs") or ()):
            occupied[f"serviceClusterIPs[{index}] of the BGPConfiguration"] = entry.get("cidr")

    yield from _shared_pool_mistakes(spec, at, POOL_CHOICES, occupied)
    yield from unknown_fields(spec, POOL_FIELDS, at, BAD_POOL)
    if uses(pool, "ipipMode") and (uses(pool, "vxlanMode") or ":" in str(spec.get("cidr"))):
        message = f"IP in IP cannot be used with {'VXLAN' if uses(pool, 'vxlanMode') else 'IPv6'}"
        yield BAD_POOL.failed(
            "ipip-not-possible", at / "ipipMode", message, "set ipipMode to Never"
        )


@lint_rule(
    REJECTED,
    NO_EFFECT,
    NOT_REDUNDANT,
    BAD_POOL,
    NO_ROUTES,
    kinds=[(OPERATOR_GROUP, "Installation")],
)
def installation_mistakes(installation: Object, _: Scope) -> Iterator[Finding]:
    """Checks the name, the pools and the replicas of the operator's Installation."""
    if name_of(installation) not in {"default", "overlay", "tigera-secure"}:
        name = FieldPath(installation, ("metadata", "name"))
        message = "the operator reads only the Installation default"
        yield NO_EFFECT.failed("ignored-name", name, message, "name it default", "error")
    yield from _installation_spec(FieldPath(installation, ("spec",)))


def value_mistakes(at: FieldPath, _: Scope) -> Iterator[Finding]:
    """Checks the Installation in the values of the operator's chart, which are at ``at``."""
    return _installation_spec(at / "installation")


@lint_rule(REJECTED, NOT_REDUNDANT, BAD_POOL, NO_ROUTES, kinds=RELEASE_KINDS)
def _release(release: Object, scope: Scope) -> Iterable[Finding]:
    for values in inline_values(release, "tigera-operator"):
        yield from value_mistakes(values, scope)


def _installation_spec(at: FieldPath) -> Iterator[Finding]:
    spec = value_of(at) or {}
    network = spec.get("calicoNetwork") or {}
    pools = network.get("ipPools") or ()
    routes_by_felix = network.get("clusterRoutingMode") == "Felix"
    plugin = value_at(spec, "cni.type") or spec.get("kubernetesProvider") or "Calico"
    is_calico = plugin == "Calico"
    needs_bgp = (
        is_calico and value_at(spec, "cni.ipam.type") in {None, "Calico"} and not routes_by_felix
    )
    for index, pool in enumerate(pools):
        location = at / "calicoNetwork" / "ipPools" / index
        earlier = {f"ipPools[{n}]": pools[n].get("cidr") for n in range(index)}
        yield from _shared_pool_mistakes(pool, location, INSTALLATION_CHOICES, earlier)
        is_for_pods = "LoadBalancer" not in (pool.get("allowedUses") or ())
        lacks_bgp = needs_bgp and is_for_pods and network.get("bgp") == "Disabled"
        if lacks_bgp and "VXLAN" not in pool.get("encapsulation", ""):
            message = "bgp is Disabled, and only a pool with VXLAN works without it"
            remedy = "use VXLAN, or enable bgp"
            yield NO_ROUTES.failed("pool-needs-bgp", location / "encapsulation", message, remedy)

    if value_at(spec, "typhaDeployment.spec.replicas") is not None:
        message = "there is no such field: the operator scales Typha with the number of nodes"
        remedy = "remove it"
        yield REJECTED.failed(
            "typha-replicas", at / "typhaDeployment" / "spec" / "replicas", message, remedy
        )

    if spec.get("controlPlaneReplicas") == 1:
        message = "Calico's API server has one replica"
        remedy = "run two, if the cluster has more than one node"
        yield NOT_REDUNDANT.failed("one-replica", at / "controlPlaneReplicas", message, remedy)


def _tunnelled_pool(scope: Scope, mode: str) -> Object | None:
    """Returns the first enabled IPv4 pool that turns on the encapsulation ``mode``."""
    for pool in of_kind(scope, "IPPool"):
        is_tunnelled = uses(pool, mode) and not pool["spec"].get("disabled")
        if is_tunnelled and ":" not in pool["spec"].get("cidr", ""):
            return pool
    return None


def ignored_name(obj: Object) -> Iterator[Finding]:
    """Finds a FelixConfiguration or BGPConfiguration that Calico does not read because of its name."""
    if (
        name_of(obj) != "default"
        and not name_of(obj).startswith("node.")
        and not value_at(obj, "spec.nodeSelector")
    ):
        message = f"Calico reads only the {obj['kind']} default, and those named node.NODE"
        yield NO_EFFECT.failed(
            "ignored-name", FieldPath(obj, ("metadata", "name")), message, "rename it", "error"
        )


@lint_rule(
    REJECTED, NO_EFFECT, NO_ROUTES, kinds=[(group, "FelixConfiguration") for group in GROUPS]
)
def felix_mistakes(felix: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a disabled tunnel that a pool needs, unknown fields, and missing failsafe ports."""
    spec = felix.get("spec") or {}
    at = FieldPath(felix, ("spec",))
    yield from ignored_name(felix)
    for field, mode in (("ipipEnabled", "ipipMode"), ("vxlanEnabled", "vxlanMode")):
        pool = _tunnelled_pool(scope, mode)
        if pool and spec.get(field) is False and name_of(felix) == "default":
            message = (
                f"{field} is false, but IPPool {name_of(pool)} has {mode}: {pool['spec'][mode]}"
            )
            yield NO_ROUTES.failed(
                f"tunnel-disabled:{field}", at / field, message, f"remove {field}"
            )

    for field in spec:
        if field.startswith("typha"):
            message = f"there is no field {field}"
            remedy = f"set the variable FELIX_{field.upper()} of calico-node"
            yield REJECTED.failed(f"unknown-field:{field}", at / field, message, remedy)
        elif field in {"failsafeInboundHostPorts", "failsafeOutboundHostPorts"} and spec[field]:
            ports = {entry.get("port") for entry in spec[field]}
            missing = [
                f"{port} ({name})" for port, name in FAILSAFE_PORTS.items() if port not in ports
            ]
            if missing:
                message = f"it omits {' and '.join(missing)}, which a host policy can then block"
                remedy = "add the ports in use"
                yield NO_ROUTES.failed(
                    f"failsafe-missing:{field}", at / field, message, remedy, "warning"
                )
