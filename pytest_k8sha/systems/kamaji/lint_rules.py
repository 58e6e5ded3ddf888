"""The rules for the specs of Kamaji's TenantControlPlanes and DataStores, in manifests and on a cluster."""

import re
from collections.abc import Iterator
from ipaddress import ip_address, ip_network

from pytest_k8sha.core.kubernetes.flags import parse_flags
from pytest_k8sha.extension import Finding, LintRules, Object, Scope, lint_rule, name_of, value_at
from pytest_k8sha.lint.declarations import by_kind
from pytest_k8sha.lint.for_systems.guest_rules import (
    FRAGILE,
    NOT_CONFINED,
    UNUSABLE,
    at,
    overlapping_ranges,
)
from pytest_k8sha.systems.kamaji import GROUP

CONTROL_PLANE = (GROUP, "TenantControlPlane")
DATA_STORE = (GROUP, "DataStore")
REPLICAS = "spec.controlPlane.deployment.replicas"


def store_of(control_plane: Object) -> str:
    """Returns the name of the DataStore; empty in a manifest that uses the default one."""
    return (
        value_at(control_plane, "status.storage.dataStoreName")
        or value_at(control_plane, "spec.dataStore")
        or ""
    )


def find_store(scope: Scope, name: str) -> Object | None:
    """Returns the DataStore of this name. Ignores the namespace, which the linter assigns to every custom resource."""
    return next((store for store in scope.objects(*DATA_STORE) if name_of(store) == name), None)


def _schema_of(control_plane: Object) -> str | None:
    schema: str | None = value_at(control_plane, "status.storage.setup.schema")
    return schema or value_at(control_plane, "spec.dataStoreSchema")


def _servers_of(control_plane: Object, scope: Scope) -> set[str]:
    """Returns the name and the endpoints of the DataStore, because two DataStores can describe one server."""
    store = store_of(control_plane)
    return {store, *(value_at(find_store(scope, store), "spec.endpoints") or ())}


@lint_rule(NOT_CONFINED, UNUSABLE, kinds=[CONTROL_PLANE])
def _shared_data(control_plane: Object, scope: Scope) -> Iterator[Finding]:
    """Reports a control plane that shares its schema, or a NATS DataStore, with another."""
    store = store_of(control_plane)
    schema = _schema_of(control_plane)
    others = [obj for obj in scope.objects(*CONTROL_PLANE) if obj is not control_plane]
    for other in others:
        has_same_schema = schema and _schema_of(other) == schema
        if has_same_schema and _servers_of(other, scope) & _servers_of(control_plane, scope):
            message = (
                f"TenantControlPlane {name_of(other)} uses the same schema of the same datastore"
            )
            remedy = (
                "create each control plane without dataStoreSchema, or with its own; if both exist, back up the "
                "guests first, because deleting one deletes the data of both"
            )
            location = at(control_plane, "spec.dataStoreSchema")
            yield NOT_CONFINED.failed("shared-schema", location, message, remedy)
            break

    neighbours = [obj for obj in others if store_of(obj) == store]
    if neighbours and value_at(find_store(scope, store), "spec.driver") == "NATS":
        message = f"it shares the NATS DataStore {store} with {name_of(neighbours[0])}, and NATS serves only one tenant"
        location = at(control_plane, "spec.dataStore")
        yield UNUSABLE.failed("shared-nats", location, message, "use its own DataStore")


@lint_rule(NOT_CONFINED, kinds=[CONTROL_PLANE])
def _authorization(control_plane: Object, _: Scope) -> Iterator[Finding]:
    path = "spec.controlPlane.deployment.extraArgs.apiServer"
    flags = parse_flags(value_at(control_plane, path) or [])
    # Kamaji sorts the arguments, so a value must follow an equals sign.
    modes = [
        flag.value for flag in flags if flag.name == "--authorization-mode" and flag.has_equals_sign
    ]
    if any("AlwaysAllow" in value for value in modes):
        message = (
            "with the authorization mode AlwaysAllow, every user of the guest is its administrator"
        )
        remedy = "bind the users to roles, then remove the argument"
        yield NOT_CONFINED.failed("always-allow", at(control_plane, path), message, remedy)


@lint_rule(NOT_CONFINED, kinds=[DATA_STORE])
def _store_credentials(store: Object, _: Scope) -> Iterator[Finding]:
    """Reports a password or a private key that is written into the DataStore itself."""
    keys = (
        "basicAuth.password",
        "tlsConfig.certificateAuthority.privateKey",
        "tlsConfig.clientCertificate.privateKey",
    )
    for path in (f"spec.{key}.content" for key in keys):
        if value_at(store, path):
            message = f"{path} gives every reader of the DataStore the data of all its tenants"
            remedy = "move the value to a Secret, and name it in secretReference"
            yield NOT_CONFINED.failed(f"inline-credential:{path}", at(store, path), message, remedy)


@lint_rule(FRAGILE, kinds=[CONTROL_PLANE])
def _redundancy(control_plane: Object, _: Scope) -> Iterator[Finding]:
    if value_at(control_plane, REPLICAS) == 1:
        message = "its control plane has 1 replica"
        remedy = f"set {REPLICAS}: 2"
        yield FRAGILE.failed("one-replica", at(control_plane, REPLICAS), message, remedy)


@lint_rule(UNUSABLE, kinds=[CONTROL_PLANE])
def _network(control_plane: Object, _: Scope) -> Iterator[Finding]:
    """Reports overlapping pod and Service ranges, and a DNS address outside the Service range."""
    profile = value_at(control_plane, "spec.networkProfile") or {}
    location = at(control_plane, "spec.networkProfile")
    pods = profile.get("podCidrs") or [profile.get("podCidr") or "10.244.0.0/16"]
    services = profile.get("serviceCidrs") or [profile.get("serviceCidr") or "10.96.0.0/16"]
    yield from overlapping_ranges(location, pods, services)
    for address in profile.get("dnsServiceIPs") or []:
        if not any(ip_address(address) in ip_network(cidr, strict=False) for cidr in services):
            message = f"the DNS address {address} is not in the Service range {', '.join(services)}"
            remedy = "write an address of that range, or remove dnsServiceIPs"
            yield UNUSABLE.failed("dns-outside-range", location / "dnsServiceIPs", message, remedy)


@lint_rule(UNUSABLE, kinds=[DATA_STORE])
def _store(store: Object, _: Scope) -> Iterator[Finding]:
    """Reports a DataStore that Kamaji cannot use."""
    endpoints = value_at(store, "spec.endpoints") or []
    # Matches "etcd-0.etcd:2379" and "[fd00::1]:2379".
    if not all(re.fullmatch(r"(\[[^]]+]|[^:/]+):\d+", endpoint) for endpoint in endpoints):
        message = "an endpoint is not HOST:PORT"
        remedy = "write each endpoint with a port and without a scheme"
        yield UNUSABLE.failed("invalid-endpoint", at(store, "spec.endpoints"), message, remedy)

    key = "spec.tlsConfig.certificateAuthority.privateKey"
    if value_at(store, "spec.driver") == "etcd" and not value_at(store, key):
        message = "Kamaji needs the key of etcd's certificate authority to issue a certificate for each tenant"
        yield UNUSABLE.failed(
            "no-authority-key", at(store, key), message, f"set {key}.secretReference"
        )


ISOLATION = by_kind(_shared_data, _authorization, _store_credentials)
AVAILABILITY = by_kind(_redundancy, _network, _store)
LINT_RULES = [LintRules.of(__name__)]
