"""Rules for the installation of a mesh of several clusters."""

import re
from collections.abc import Iterator

from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.extension import FieldPath, Finding, Object, Rule, Scope, lint_rule, value_at
from pytest_k8sha.lint.for_systems.mistakes import IGNORED
from pytest_k8sha.systems.istio.destinations import STUB_DOMAIN, locality_setting
from pytest_k8sha.systems.istio.mesh_objects import INSTALL, NETWORKING, REFUSED, spec_of

NOT_JOINED = Rule(
    "LNT-036",
    "warning",
    "A mesh whose clusters cannot reach or trust each other",
    "Requests between the clusters fail.",
    "correct the installation",
)

NETWORK = "topology.istio.io/network"
GATEWAY_PORT = 15443
"""The port on which an east-west gateway accepts requests from other networks."""
_LOCAL_ADDRESS = re.compile(r"0\.0\.0\.0|127\..*|localhost|::1?")


def _global_values(obj: Object) -> Object:
    return value_at(obj, "spec.values.global") or {}


@lint_rule(IGNORED, REFUSED, NOT_JOINED, kinds=[(INSTALL, "IstioOperator")])
def operator(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Checks an IstioOperator, and compares it with the others that have the same mesh ID."""
    values = _global_values(obj)
    at = FieldPath(obj, ("spec",))
    members = [
        o
        for o in scope.objects(INSTALL, "IstioOperator")
        if _global_values(o).get("meshID") == values.get("meshID")
    ]
    locality = value_at(obj, "spec.meshConfig.localityLbSetting") or {}
    yield from locality_setting(locality, at / "meshConfig" / "localityLbSetting")
    for name, network in (values.get("meshNetworks") or {}).items():
        for index, gateway in enumerate(network.get("gateways") or []):
            address = str(gateway.get("address"))
            if _LOCAL_ADDRESS.fullmatch(address):
                message = f"the gateway of {name} has the address {address}, which no other network can reach"
                remedy = (
                    "use the external address of the east-west gateway, or its registryServiceName"
                )
                networks_at = at / "values" / "global" / "meshNetworks"
                location = networks_at / name / "gateways" / index / "address"
                yield NOT_JOINED.failed(
                    f"gateway-address:{name}", location, message, remedy, "error"
                )

    yield from _primary_remote_mistakes(obj, members)
    has_networks = len({_global_values(member).get("network") for member in members} - {None}) > 1
    for index, gateway in enumerate(value_at(obj, "spec.components.ingressGateways") or []):
        location = at / "components" / "ingressGateways" / index
        for number, variable in enumerate(value_at(gateway, "k8s.env") or []):
            if variable.get("name") == "ISTIO_META_ROUTER_MODE":
                message = "current releases ignore ISTIO_META_ROUTER_MODE"
                remedy = "remove it; a Gateway with the mode AUTO_PASSTHROUGH has that effect"
                yield IGNORED.failed(
                    "router-mode", location / "k8s" / "env" / number, message, remedy, "note"
                )

        if (
            has_networks
            and gateway.get("enabled")
            and "eastwest" in gateway.get("name", "").replace("-", "")
        ):
            yield from _east_west_gateway_mistakes(gateway, values, scope, location)


def _primary_remote_mistakes(obj: Object, members: list[Object]) -> Iterator[Finding]:
    """Checks that a remote cluster, which has no control plane, can use that of a primary cluster."""
    at = FieldPath(obj, ("spec", "values", "global"))
    address = _global_values(obj).get("remotePilotAddress")
    if address:
        if STUB_DOMAIN.fullmatch(address) or address.endswith((".svc", ".svc.cluster.local")):
            message = f"{address} is the name of a Service, which the remote cluster cannot resolve to the primary"
            remedy = "use the external address of the primary's east-west gateway"
            yield NOT_JOINED.failed("pilot-address", at / "remotePilotAddress", message, remedy)

        remote_values = value_at(obj, "spec.values.istiodRemote") or {}
        if {"injectionPath", "injectionURL"}.isdisjoint(remote_values):
            message = "without istiodRemote.injectionPath, its sidecars get the cluster name and network of the primary"
            remedy = "set values.istiodRemote.injectionPath to /inject/cluster/CLUSTER/net/NETWORK"
            yield NOT_JOINED.failed("no-injection-path", at / "remotePilotAddress", message, remedy)

    primaries = [m for m in members if spec_of(m).get("profile") not in {"remote", "empty"}]
    has_remote = any(spec_of(member).get("profile") == "remote" for member in members)
    serves_remotes = any(
        _global_values(m).get("externalIstiod") or "EXTERNAL_ISTIOD" in str(m) for m in primaries
    )
    # It is reported once for the mesh, at the first primary.
    if has_remote and not serves_remotes and primaries and obj is primaries[0]:
        message = "the mesh has a remote cluster, but no primary sets externalIstiod, so none manages its webhooks"
        yield NOT_JOINED.failed(
            "no-external-istiod", at, message, "set values.global.externalIstiod: true"
        )


def _east_west_gateway_mistakes(
    gateway: Object, values: Object, scope: Scope, at: FieldPath
) -> Iterator[Finding]:
    """Checks that other networks can find the gateway, and that it forwards their requests."""
    label = (gateway.get("label") or {}).get(NETWORK)
    network = values.get("network")
    # Without meshNetworks, Istio finds the gateways of a network by their label.
    if not values.get("meshNetworks"):
        if network and label != network:
            message = (
                f"the gateway lacks the label {NETWORK}={network}, so other networks do not use it"
            )
            yield NOT_JOINED.failed("gateway-label", at, message, "add it under label")

        ports = [port.get("port") for port in value_at(gateway, "k8s.service.ports") or []]
        if GATEWAY_PORT not in ports and "networking.istio.io/gatewayPort" not in str(gateway):
            message = f"the gateway does not expose port {GATEWAY_PORT}, to which other networks send their requests"
            yield NOT_JOINED.failed(
                "gateway-port", at, message, "add the port to k8s.service.ports"
            )

    if "AUTO_PASSTHROUGH" not in str(scope.objects(NETWORKING, "Gateway")):
        message = "the manifests have no Gateway with AUTO_PASSTHROUGH; without one, this gateway forwards no request"
        remedy = f"add a Gateway for port {GATEWAY_PORT} and the hosts *.local, with tls.mode: AUTO_PASSTHROUGH"
        yield NOT_JOINED.failed("services-not-exposed", at, message, remedy, "note")


@lint_rule(NOT_JOINED, kinds=[("cert-manager.io", "Certificate")])
def ca_certificate(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a self-signed Certificate of cert-manager for the Secret ``cacerts``, with which istiod signs."""
    spec = spec_of(obj)
    is_mesh_ca = (spec.get("secretName"), spec.get("isCA")) == ("cacerts", True)
    if not is_mesh_ca or "istio" not in namespace_of(obj):
        return

    name = spec["issuerRef"]["name"]
    kind = spec["issuerRef"].get("kind", "Issuer")
    issuer = next(
        (o for o in scope.objects("cert-manager.io", kind) if o["metadata"]["name"] == name), None
    )
    if issuer:
        is_self_signed = "selfSigned" in spec_of(issuer)
    else:  # the issuer is not in the manifests, so only its name can tell
        is_self_signed = "selfsigned" in name.replace("-", "")

    if is_self_signed:
        message = (
            "a self-signed issuer gives each cluster its own root, so mTLS between clusters fails"
        )
        remedy = "for a mesh of several clusters, issue each cluster's CA from one common root"
        yield NOT_JOINED.failed(
            "separate-roots", FieldPath(obj, ("spec", "issuerRef")), message, remedy
        )
