"""Checks the calls that manifests declare: their addresses, and whether NetworkPolicies allow them."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from difflib import get_close_matches
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.clusters.dependencies.services import split_cluster_suffix
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.models.routes import unresolved_addresses

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import UnresolvedAddress
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.manifest_set import ManifestSet

_MAX_COMPARED = 200
"""Limits the Services whose names are compared with an address."""


def addresses(applied: ManifestSet) -> Iterator[Finding]:
    """Reports the addresses that name no Service, or no port of it. They are warnings: another chart may create the
    Service, and a setting may be unused."""
    stopped = {str(each) for each in applied.inventory.workloads if not each.replicas}
    failures: dict[tuple[str, str], Finding] = {}
    for address in applied.dependencies.unresolved:
        _, namespace, _ = parts_of(address.caller)
        for finding in unresolved_addresses.findings([address], [namespace], stopped):
            # The linter names the setting, and never quotes its value.
            place = unresolved_addresses.place_of(address.source, address.detail)
            seen = f"{place} names a Service that is not in the manifests"
            sign = _sign_of_mistake(applied, address, namespace)
            if address.port:
                seen = f"{place} names port {address.port} of a Service that has no such port"
            elif sign is None:
                yield finding.as_inconclusive(seen)
                continue
            else:
                seen = f"{seen}; {sign}"

            key = (address.caller, finding.code)
            failures.setdefault(key, replace(finding, seen=seen, severity="warning"))

    yield from failures.values()


def _sign_of_mistake(applied: ManifestSet, address: UnresolvedAddress, home: str) -> str | None:
    """Returns the end of the message about a missing Service; None if it is likely to be deployed from elsewhere."""
    host, _ = split_cluster_suffix(address.host)
    labels = host.split(".")
    name, namespace = labels[-2:] if len(labels) > 1 else (host, home)
    if not applied.complete or namespace in applied.foreign:
        return None

    stateful_set, _, ordinal = name.rpartition("-")
    is_member = f"StatefulSet {namespace}/{stateful_set}" in applied.inventory.indexes.by_name
    if is_member and ordinal.isdecimal():  # a list of member names, which are not looked up
        return None

    for service in applied.inventory.services[:_MAX_COMPARED]:
        other = name_of(service)
        other_namespace = service["metadata"]["namespace"]
        if other_namespace == namespace:
            is_misspelt = bool(get_close_matches(name, [other], cutoff=0.8))
            is_similar = is_misspelt or other.endswith(f"-{name}")
        else:  # ``default`` may stand for a namespace that is chosen later
            is_similar = other == name and "default" not in {other_namespace, home}
        if is_similar:
            return f"they have Service {other_namespace}/{other}"

    if address.is_certain and namespace != "default" and applied.shows_services(namespace):
        return "unless it is deployed from elsewhere, the call fails"
    return None


def blocked_calls(applied: ManifestSet) -> Iterator[Finding]:
    """Applies AVL-SEL-004. Policies add up, so a failure is an error only if the manifests define the namespace of the
    policy, and thereby seem to have all of its policies."""
    objects = applied.inventory.objects
    policies = objects("networking.k8s.io", "NetworkPolicy")
    if not policies or not applied.inventory.workloads:
        return

    # These import pydantic, which takes longer than linting most folders.
    from pytest_k8sha.models.network.calls.findings import judge_calls
    from pytest_k8sha.models.network.calls.network import Network
    from pytest_k8sha.models.network.rules import Rules

    rules = Rules.of_manifests([manifest.data for manifest in applied.manifests])
    network = Network(objects, rules, is_whole_cluster=False)
    defined = {name_of(namespace) for namespace in objects("", "Namespace")}
    for finding in judge_calls(network, applied.dependencies, lambda _: True):
        if finding.is_passed:
            continue
        if not finding.is_failed:
            yield finding.as_inconclusive(finding.seen)
        elif not applied.complete:
            yield finding.as_inconclusive("a policy may be in a manifest that cannot be read")
        elif finding.object and finding.object.namespace in defined:
            yield finding
        else:
            yield replace(finding, severity="warning")
