"""Checks that every name server resolves each service's name to a cluster that serves it."""

from __future__ import annotations

import socket
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.network.addresses import is_ip_address
from pytest_k8sha.experiments.probes.one_shot import ask
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.probes.target import Target

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.federation.plan import Plan, ServicePlan
    from pytest_k8sha.experiments.probes.clients.protocols import Result
    from pytest_k8sha.models.fleet.overview import Overview

NETWORK_CONTROLS = [
    "SOC2:A1.2",
    "ISO-27001:A.8.14",
    "NIST-800-53r5:CP-8",
    "NIST-800-53r5:SC-20",
    "DORA:11",
]

HERE = "this machine"
API = {
    "Service": ("", "services"),
    "Ingress": ("networking.k8s.io", "ingresses"),
    "ServiceImport": ("multicluster.x-k8s.io", "serviceimports"),
}
"""The (group, plural) of each kind that has its own addresses."""

NOWHERE = frozenset({"DNS NXDOMAIN", "addresses: none"})
"""The responses that mean that a name has no address. Any other DNS error says nothing about the name."""


@dataclass(frozen=True)
class ResolvedName:
    """The addresses that the resolver ``asked`` returned for a service. If there are none, ``problem`` says why.
    ``silent`` means that the response was inconclusive, so there may be more addresses."""

    service: ServicePlan
    host: str
    asked: str
    addresses: tuple[str, ...] = ()
    problem: str = ""
    silent: bool = False

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef.for_name(f"{self.host} @{self.asked}")

    def __str__(self) -> str:
        return f"{self.host} asked by {self.asked}"


def resolve_services(plan: Plan) -> list[ResolvedName]:
    """Resolves the name of each declared service: with each cluster's name server, or with this machine's resolver if
    there is none.

    If a service's host is an IP address, that address is returned.
    """
    resolved_names: list[ResolvedName] = []
    queries = []
    targets = []
    for service in plan.services:
        host = str(service.target.describe()["host"])
        if is_ip_address(host):
            resolved_names.append(ResolvedName(service, host, "", (host,)))
        elif plan.resolvers:
            for resolver, server in plan.resolvers.items():
                queries.append((service, host, resolver))
                targets.append(Target(f"dns://{server}/{host}?type=A").describe())
                targets.append(Target(f"dns://{server}/{host}?type=AAAA").describe())
        else:
            resolved_names.append(_resolve_locally(service, host))

    answers = ask(targets)
    for (service, host, resolver), v4, v6 in zip(queries, answers[::2], answers[1::2], strict=True):
        resolved_names.append(_combine_answers(service, host, resolver, v4.worst, v6.worst))
    return resolved_names


def _combine_answers(
    service: ServicePlan, host: str, resolver: str, v4: Result, v6: Result
) -> ResolvedName:
    """Merges a resolver's answers for the A and the AAAA record."""
    found: list[str] = []
    for result in (v4, v6):
        if result.raw:
            found += result.raw["addresses"]

    doubt = _why_incomplete(v4) or _why_incomplete(v6)
    if doubt:
        return ResolvedName(service, host, resolver, tuple(found), problem=doubt, silent=True)
    if not found:
        return ResolvedName(service, host, resolver, problem=v4.detail)
    return ResolvedName(service, host, resolver, tuple(found))


def _why_incomplete(result: Result) -> str:
    """Returns why a response may omit addresses; empty if it is complete."""
    if result.outcome is RequestOutcome.OK:
        if result.raw and result.raw["cut"]:
            return "the response is truncated"
        return ""
    if result.detail in NOWHERE:
        return ""

    return result.detail or str(result.outcome)


def _resolve_locally(service: ServicePlan, host: str) -> ResolvedName:
    try:
        return ResolvedName(service, host, HERE, _resolve(host))
    except socket.gaierror as error:
        # Only these errors mean that the name has no address. Not every platform has EAI_NODATA.
        silent = error.errno not in {
            socket.EAI_NONAME,
            getattr(socket, "EAI_NODATA", socket.EAI_NONAME),
        }
        return ResolvedName(service, host, HERE, problem=str(error.strerror), silent=silent)


def _resolve(host: str) -> tuple[str, ...]:
    """Resolves a name with this machine's resolver. Raises ``socket.gaierror``."""
    answers = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    return tuple(dict.fromkeys(str(answer[4][0]) for answer in answers))


def addresses(cluster: ConnectedCluster, reference: str) -> set[str]:
    """Returns the addresses of a Service, Ingress or ServiceImport in a cluster; empty if it does not exist.

    ``reference`` is KIND/NAMESPACE/NAME. Raises `K8shaError`, including the errors of `balanced`.
    """
    kind_name, namespace, name = reference.split("/")
    kind = cluster.client.discovery.by_plural(*API[kind_name])
    obj: dict[str, Any] | None = (
        cluster.resource(kind.api_version, kind.kind).find(name, namespace) if kind else None
    )
    if not obj:
        return set()
    if kind_name == "ServiceImport":
        return set(value_at(obj, "spec.ips") or ())

    return balanced(value_at(obj, "status.loadBalancer.ingress") or [])


def balanced(entries: Iterable[Mapping[str, Any]]) -> set[str]:
    """Returns the addresses in a load balancer status. Some clouds report a host name instead; it is resolved on each
    call, since its addresses change. Raises `Inconclusive` if it does not resolve."""
    resolved: set[str] = set()
    for entry in entries:
        if entry.get("ip"):
            resolved.add(str(entry["ip"]))
        elif host := entry.get("hostname"):
            try:
                resolved.update(_resolve(str(host)))
            except socket.gaierror as error:
                problem = (
                    f"its load balancer {host} does not resolve from this machine: {error.strerror}"
                )
                raise Inconclusive(problem) from error
    return resolved


@check(
    "FLT-DNS-001",
    "The name of every service resolves to a cluster that serves it",
    severity="critical",
    impact="observe",
    why="A name that resolves to the wrong cluster sends users to old data, or to no service at all.",
    remedy="Correct the record in the name server that the finding names, and check the program that writes it.",
    controls=NETWORK_CONTROLS,
    causes=[
        Cause(
            "wrong-dns-record",
            "broken",
            "{object} {does|do} not resolve to a cluster that serves the name",
        )
    ],
    reads=["ingresses.networking.k8s.io"],
)
def check_dns(fleet_overview: Overview, resolved_names: list[ResolvedName], judge: Judge) -> None:
    """The check fails when a service name does not resolve, or resolves to an address outside the
    clusters that may serve it. Each entry under `services` in the federation plan needs `object` or
    `addresses`, or it is inconclusive.

    If a load balancer has a host name instead of an address, as on AWS, this machine's resolver
    looks it up. If the lookup fails, the check is inconclusive.
    """
    dns_names = [resolved for resolved in resolved_names if resolved.asked]
    if not dns_names:
        raise NotEvaluated(
            "no service with a name is declared", remedy="declare `services` in the federation plan"
        )

    for resolved in dns_names:
        if resolved.problem and resolved.silent:
            judge.inconclusive(resolved, f"no clear answer: {resolved.problem}")
        elif resolved.problem:
            observation = f"does not resolve: {resolved.problem}"
            judge.failed(
                resolved, seen=observation, name=resolved.ref.name, code="name-not-resolved"
            )

        if not resolved.addresses:
            continue

        observation = f"resolves to {', '.join(resolved.addresses)}"
        service = resolved.service
        if service.addresses:
            foreign = set(resolved.addresses) - set(service.addresses)
            code = "unexpected-address:" + ",".join(sorted(foreign))
            judge.that(not foreign, resolved, seen=observation, name=resolved.ref.name, code=code)
        elif service.object:
            _judge_owner(judge, fleet_overview, resolved)
        else:
            judge.inconclusive(
                resolved, f"{observation}; the plan gives no `object` or `addresses`"
            )


def _judge_owner(judge: Judge, fleet_overview: Overview, resolved: ResolvedName) -> None:
    """Checks which cluster owns each address, by reading the service's object in each cluster."""
    owners: dict[str, list[str]] = {}
    allowed = resolved.service.clusters or [status.name for status in fleet_overview.statuses]
    unreadable: dict[str, str] = {}
    for status in fleet_overview.statuses:
        if not status.is_reachable or status.name not in fleet_overview.clusters:
            unreadable[status.name] = f"did not answer: {status.failure}"
            continue

        try:
            for address in addresses(fleet_overview.clusters[status.name], resolved.service.object):
                owners.setdefault(address, []).append(status.name)
        except K8shaError as error:
            unreadable[status.name] = str(error)

    foreign = [a for a in resolved.addresses if set(allowed).isdisjoint(owners.get(a, ()))]
    unknown = [name for name in allowed if name in unreadable]
    described = []
    for address in foreign or resolved.addresses:
        clusters = owners.get(address, ["no cluster of the fleet"])
        described.append(f"{address} of {' and '.join(clusters)}")
    observation = f"resolves to {', '.join(described)}"
    mismatch = f"{observation}; expected {resolved.service.object} of {' or '.join(allowed)}"
    if foreign and unknown and not any(a in owners for a in foreign):
        reason = f"resolves to {', '.join(foreign)}; owner unknown, cannot read {unknown[0]}: {unreadable[unknown[0]]}"
        judge.inconclusive(resolved, reason)
    elif foreign:
        code = "unexpected-address:" + ",".join(sorted(foreign))
        judge.failed(resolved, seen=mismatch, name=resolved.ref.name, code=code)
    elif any({*owners[a]} - {*allowed} for a in resolved.addresses):
        # A cluster that must not serve it has the same address, as in overlapping networks.
        judge.inconclusive(resolved, mismatch)
    else:
        judge.passed(resolved, observation)
