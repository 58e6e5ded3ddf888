"""Detects the capabilities of a cluster with a few read requests.

Capabilities are short strings. A check names those that it needs in ``requires``:

``api:GROUP``            the API group is served
``kind:PLURAL.GROUP``    the resource is served
``any:FAMILY``           the API group of any system of a family is served, such as ``any:service_meshes``
``nodes:real``           pods really run on at least one node
``nodes:simulated``      nodes are simulated (KWOK); pods are Running in the API only
``nodes:copied``         the cluster is a copy of another cluster
``nodes:N``              at least N schedulable nodes (written ``nodes>=3`` in ``requires``)
``zones:N``              at least N zones (``zones>=2``)
``members:N``            API servers listed in the Endpoints of default/kubernetes (``members>=3``)
``members:identity``     each member has its own host name; ``members:shared-hostname`` if they have the same one
``metrics``              metrics.k8s.io responds
``faults:…``             faults that the provider can inject, such as ``faults:heartbeat``
``etcd:…``               the provider's facts about etcd: ``etcd:reachable``, ``etcd:small``
``storage:etcd``         the data of etcd can be replaced: a restore can be tested
``can:…``                permissions of this identity, such as ``can:impersonate``
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import apiservers
from pytest_k8sha.clusters.kube.simulated_nodes import is_simulated
from pytest_k8sha.core.catalogue.system_checks import FAMILIES, alternatives
from pytest_k8sha.core.errors import (
    ApiError,
    K8shaError,
    KindNotServed,
    NotEvaluated,
    RequirementUnknown,
    UsageError,
    WaitTimeout,
)
from pytest_k8sha.core.kubernetes.node_status import is_cordoned
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot

ANNOTATION_COPY_OF = "k8sha.dev/copy-of"
_AT_LEAST = re.compile(r"(nodes|zones|members)>=(\d+)")
_WORD = re.compile(r"(api|kind|any|nodes|faults|can|audit|admission|etcd|storage):.+|metrics")

UNKNOWN = "it is unknown whether this cluster has it"
RETRY_TIMEOUT = 10.0
"""Seconds for which a read is retried that a busy or restarting API server rejected."""


@dataclass
class Capabilities:
    """The capabilities of one cluster. ``counts`` holds nodes, zones and members; ``problems`` lists probe errors.

    ``unread`` (failed reads) and ``forbidden`` (missing permissions) say why a capability is unknown. Their keys are
    the prefixes before the colon, such as ``nodes``, or ``api:GROUP`` for an API group whose discovery failed.
    """

    version: str = ""
    uid: str = ""
    known: dict[str, str] = field(default_factory=dict)
    counts: dict[str, int] = field(default_factory=dict)
    problems: list[str] = field(default_factory=list)
    unread: dict[str, str] = field(default_factory=dict)
    forbidden: dict[str, str] = field(default_factory=dict)
    is_twin: bool = False

    def missing(self, requires: Iterable[str]) -> list[str]:
        """Returns the reasons why this cluster does not meet a check's requirements. Empty if it meets them all."""
        reasons = []
        for requirement in requires:
            at_least = _AT_LEAST.fullmatch(requirement)
            available = self.counts.get(at_least[1], 0) if at_least else 0
            is_met = available >= int(at_least[2]) if at_least else self._has(requirement)
            if is_met:
                continue

            unknown = _reason(requirement, self.unread) or _reason(requirement, self.forbidden)
            if unknown:
                reasons.append(f"needs {requirement}, and {UNKNOWN}: {unknown}")
            elif at_least:
                reasons.append(f"needs {requirement}, and this cluster has {available}")
            else:
                reasons.append(f"needs {requirement}, which this cluster does not have")
        return reasons

    def error_type(self, requires: Iterable[str]) -> type[NotEvaluated]:
        """Returns the error to raise for requirements that are `missing`: `RequirementUnknown` if one is unknown."""
        for requirement in requires:
            is_unknown = _reason(requirement, self.unread) or _reason(requirement, self.forbidden)
            if is_unknown and self.missing([requirement]):
                return RequirementUnknown
        return NotEvaluated

    def undecided(self, requires: Iterable[str]) -> list[str]:
        """Returns the requirements that are unknown because the API server did not answer."""
        return [
            requirement
            for requirement in requires
            if self.missing([requirement]) and _reason(requirement, self.unread)
        ]

    def _has(self, requirement: str) -> bool:
        return requirement in self.known or any(
            f"api:{group}" in self.known for group in alternatives(requirement)
        )

    def as_dict(self) -> dict[str, str]:
        return {**self.known, **{name: str(count) for name, count in self.counts.items()}}


def lacks_system(capabilities: Capabilities, groups: Collection[str]) -> bool:
    """Returns whether a cluster is known to serve none of a system's API groups. A failed discovery proves nothing."""
    served_or_unknown = {*capabilities.known, *capabilities.unread, *capabilities.forbidden}
    return bool(groups) and served_or_unknown.isdisjoint(
        {"api", *(f"api:{group or 'core'}" for group in groups)}
    )


def check_words(requires: Iterable[str]) -> None:
    """Raises `UsageError` for a requirement that no cluster could ever have."""
    for requirement in requires:
        # The check would otherwise be left out on every cluster, as if its system were absent.
        if requirement.startswith("any:") and requirement not in FAMILIES:
            raise UsageError("unknown family of systems", value=requirement, allowed=FAMILIES)

        if not (_AT_LEAST.fullmatch(requirement) or _WORD.fullmatch(requirement)):
            examples = [
                "nodes:real",
                "zones>=2",
                "metrics",
                "api:GROUP",
                "kind:PLURAL.GROUP",
                "faults:heartbeat",
            ]
            raise UsageError("unknown requirement of a check", value=requirement, allowed=examples)


def remedy(requires: Iterable[str]) -> str | None:
    """Returns a remedy with a cluster spec that meets the requirements, or None if no provider can create one."""
    needs_real_nodes = "nodes:real" in requires
    options = []
    for requirement in requires:
        at_least = _AT_LEAST.fullmatch(requirement)
        if not at_least:
            continue

        name, count = at_least.groups()
        if not (needs_real_nodes and name == "members"):
            options.append(f"{name}={count}")

    if not needs_real_nodes and not options:
        return None

    provider = "kind" if needs_real_nodes else "local"
    spec = ",".join([provider, *options])
    return f"NAME={spec} creates such a cluster"


def probe(
    client: Client, provided: Mapping[str, str], lists: Snapshot | None = None
) -> Capabilities:
    """Detects the capabilities of a cluster, and adds those that its provider has ``provided``.

    It sends only reads and access reviews. Anything unreadable is listed as a problem, never
    assumed. Raises `TransportError` or `ApiError` if not even the version can be read.
    With ``lists``, it shares the list of nodes with the checks.
    """
    capabilities = Capabilities(version=str(client.get("/version").get("gitVersion", "")))
    capabilities.known.update(provided)
    # Each step, with the prefixes of the capabilities that it determines.
    steps: dict[Callable[[Client, Capabilities], None], tuple[str, ...]] = {
        _identity: (),
        _groups: ("api", "kind"),
        _metrics: ("metrics",),
        partial(_nodes, lists=lists): ("nodes", "zones"),
        _members: ("members",),
        _permissions: ("can",),
    }
    for step, prefixes in steps.items():
        detect = partial(step, client, capabilities)
        try:
            eventually(detect, what="a capability", timeout=RETRY_TIMEOUT, accept=lambda _: True)
        except K8shaError as error:
            problem = (
                error.__cause__ if isinstance(error, WaitTimeout) and error.__cause__ else error
            )
            capabilities.problems.append(str(problem))
            denied = isinstance(problem, ApiError) and problem.status == 403
            reasons = capabilities.forbidden if denied else capabilities.unread
            reasons.update(dict.fromkeys(prefixes, str(problem)))
    return capabilities


def _reason(need: str, reasons: Mapping[str, str]) -> str:
    """Returns the reason why a capability is unknown; empty if it is known."""
    groups = alternatives(need)
    if groups:
        return next(filter(None, (_reason(f"api:{group}", reasons) for group in groups)), "")

    # "nodes>=3" is looked up as "nodes", and "kind:PLURAL.GROUP" as "kind" and then "api:GROUP".
    family, _, name = need.partition(":")
    family = family.partition(">=")[0]
    group = name.partition(".")[2] if family == "kind" else name
    return reasons.get(family) or reasons.get(f"api:{group}", "")


def _identity(client: Client, capabilities: Capabilities) -> None:
    metadata = client.get("/api/v1/namespaces/kube-system")["metadata"]
    capabilities.uid = metadata["uid"]
    capabilities.is_twin = ANNOTATION_COPY_OF in (metadata.get("annotations") or {})


def _groups(client: Client, capabilities: Capabilities) -> None:
    for kind in client.discovery.preferred:
        capabilities.known.setdefault(f"api:{kind.group or 'core'}", "served")
        capabilities.known.setdefault(f"kind:{kind.qualified}", "served")

    for name, reason in client.discovery.unavailable.items():
        capabilities.problems.append(f"{name}: {reason}")
        capabilities.unread[f"api:{name.partition('/')[0]}"] = f"{name}: {reason}"


def _metrics(client: Client, capabilities: Capabilities) -> None:
    if "api:metrics.k8s.io" in capabilities.known:
        client.get("/apis/metrics.k8s.io/v1beta1/nodes")
        capabilities.known["metrics"] = "metrics.k8s.io answers"


def _nodes(client: Client, capabilities: Capabilities, lists: Snapshot | None) -> None:
    nodes: list[dict[str, Any]] = []
    with suppress(KindNotServed):
        nodes = lists.current("v1", "Node") if lists else client.resource("v1", "Node").list()

    usable = [n for n in nodes if not is_cordoned(n)]
    zones = {n["metadata"].get("labels", {}).get(ZONE) for n in usable} - {None}
    simulated = [n for n in nodes if is_simulated(n)]
    capabilities.counts.update(nodes=len(usable), zones=len(zones))
    if simulated:
        capabilities.known["nodes:simulated"] = f"{len(simulated)} nodes are simulated by KWOK"
    if len(nodes) > len(simulated):
        capabilities.known["nodes:real"] = f"{len(nodes) - len(simulated)} nodes run pods"

    # A context does not say that it leads to a test cluster.
    on_kind = [n for n in nodes if str(n.get("spec", {}).get("providerID")).startswith("kind://")]
    if on_kind:
        capabilities.counts["kind_nodes"] = len(on_kind)


def _members(client: Client, capabilities: Capabilities) -> None:
    capabilities.counts["members"] = len(apiservers.endpoints(client))


def _permissions(client: Client, capabilities: Capabilities) -> None:
    permissions = {
        "impersonate": ("", "users", "impersonate"),
        "approve": ("certificates.k8s.io", "certificatesigningrequests", "update"),
    }
    for name, (group, resource, verb) in permissions.items():
        body = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SelfSubjectAccessReview",
            "spec": {"resourceAttributes": {"group": group, "resource": resource, "verb": verb}},
        }
        answer = client.request(
            "POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", body=body
        )
        if answer.get("status", {}).get("allowed"):
            capabilities.known[f"can:{name}"] = "SelfSubjectAccessReview"
