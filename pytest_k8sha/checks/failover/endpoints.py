"""Checks that the endpoints of a fleet respond in time, with valid certificates.

Requests go from this machine to each cluster's API server, and to every address of each declared service.
"""

from __future__ import annotations

import base64
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.failover.service_dns import NETWORK_CONTROLS, ResolvedName
from pytest_k8sha.clusters.kube import kubeconfig
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.network.proxies import proxy_of
from pytest_k8sha.experiments.probes.one_shot import Replies, ask
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.probes.target import Target

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.fleet.overview import Overview

TIMES = 3
"""Requests to each endpoint."""
WITHIN = 1.0
"""The latency limit of an API server, in seconds."""
LIVE = "/livez"
ANSWERED = (200, 401, 403)
"""The status codes that count as a success. A server may deny access to its health endpoint; the check needs only a
response over verified TLS."""


@dataclass(frozen=True)
class Endpoint:
    """One address to send requests to. ``order`` describes the request; if it is None, ``problem`` says why."""

    name: str
    within: float
    order: dict[str, Any] | None = None
    problem: str = ""

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef.for_name(self.name)


@dataclass(frozen=True)
class EndpointReplies:
    """The replies of one endpoint; None if no request could be sent to it."""

    endpoint: Endpoint
    replies: Replies | None = None


def query_endpoints(
    fleet_overview: Overview, resolved_names: Iterable[ResolvedName]
) -> list[EndpointReplies]:
    """Sends requests to every API server of the fleet and every declared service."""
    endpoints = [*_api_server_endpoints(fleet_overview), *_service_endpoints(resolved_names)]
    requests = [endpoint.order for endpoint in endpoints if endpoint.order is not None]
    replies = iter(ask(requests, times=TIMES))
    results = []
    for endpoint in endpoints:
        if endpoint.order is None:
            results.append(EndpointReplies(endpoint))
        else:
            results.append(EndpointReplies(endpoint, next(replies)))
    return results


def _api_server_endpoints(fleet_overview: Overview) -> Iterator[Endpoint]:
    for status in fleet_overview.statuses:
        title = f"API server of {status.name}"
        if status.name not in fleet_overview.clusters:
            yield Endpoint(title, WITHIN, problem=status.failure)
            continue

        try:
            yield _api_server_endpoint(title, fleet_overview.clusters[status.name])
        except K8shaError as error:
            yield Endpoint(title, WITHIN, problem=str(error))


def _api_server_endpoint(title: str, cluster: ConnectedCluster) -> Endpoint:
    """Returns the API server's endpoint, with the address and CA certificates of the cluster's context."""
    config = kubeconfig.load(cluster.state.kubeconfig or None, cluster.state.context or None).config
    cluster_entry = config["clusters"][0]["cluster"]
    if proxy_of(str(cluster_entry.get("server", "")), cluster_entry.get("proxy-url") or ""):
        return Endpoint(title, WITHIN, problem="the connection goes through a proxy")
    if cluster_entry.get("insecure-skip-tls-verify"):
        return Endpoint(title, WITHIN, problem="its context trusts any certificate")

    ca_file = cluster_entry.get("certificate-authority")
    if cluster_entry.get("certificate-authority-data"):
        file = cluster.private / f"{nonce('ca')}.crt"
        file.write_bytes(base64.b64decode(cluster_entry["certificate-authority-data"]))
        ca_file = str(file)

    request = Target(
        f"{str(cluster_entry.get('server', '')).rstrip('/')}{LIVE}", status=ANSWERED
    ).describe()
    request["ca"] = ca_file or ""
    if cluster_entry.get("tls-server-name"):
        # Connect to the server's address, but verify the certificate for the other name.
        request |= {"addresses": [request["host"]], "host": cluster_entry["tls-server-name"]}

    return Endpoint(title, WITHIN, request)


def _service_endpoints(resolved_names: Iterable[ResolvedName]) -> Iterator[Endpoint]:
    """Yields each resolved address of each service once, or again if other settings apply to it."""
    yielded: set[str] = set()
    for resolved in resolved_names:
        target = resolved.service.target
        if resolved.problem:
            consequence = "there may be further addresses" if resolved.addresses else "no address"
            problem = f"{consequence}: {resolved.problem}"
            yield Endpoint(
                f"{target.name} by {resolved.asked}", resolved.service.within, problem=problem
            )

        for address in resolved.addresses:
            request = {**target.describe(), "addresses": [address]}
            endpoint = Endpoint(f"{target.name} at {address}", resolved.service.within, request)
            if repr(endpoint) not in yielded:
                yielded.add(repr(endpoint))
                yield endpoint


@check(
    "FLT-NET-001",
    "Every endpoint of the fleet responds with a valid certificate",
    severity="critical",
    impact="observe",
    why="An endpoint that does not answer before a failover does not answer after it.",
    remedy="Test the address that the finding names with `curl --resolve`; repair the network path, the certificate or "
    "the service.",
    controls=NETWORK_CONTROLS,
    causes=[Cause("endpoint-unreachable")],
)
def judge_health(judge: Judge, endpoint_replies: Iterable[EndpointReplies]) -> None:
    """The check sends three requests to each API server, and to each address of each service. It
    fails when one of them gets no valid response, or a certificate for another name.
    """
    for result in endpoint_replies:
        if result.replies is None:
            judge.inconclusive(result.endpoint.ref, result.endpoint.problem)
            continue

        worst = result.replies.worst
        outcome = f"{worst.outcome}: {worst.detail}" if worst.detail else str(worst.outcome)
        if worst.outcome is RequestOutcome.MISSED:
            judge.inconclusive(result.endpoint.ref, outcome)
        else:
            code = f"endpoint-failed:{worst.outcome}"
            judge.that(
                worst.outcome is RequestOutcome.OK, result.endpoint.ref, seen=outcome, code=code
            )


@check(
    "FLT-NET-002",
    "Every endpoint of the fleet answers in time",
    severity="medium",
    impact="observe",
    why="The latencies of calls between clusters add up, and timeouts are set for the usual case.",
    remedy="Check the path between this machine and the address that the finding names, and the load behind it.",
    controls=NETWORK_CONTROLS,
    causes=[Cause("endpoint-slow", "hygiene", "{object} {responds|respond} too slowly")],
)
def judge_latency(judge: Judge, endpoint_replies: Iterable[EndpointReplies]) -> None:
    """The check fails when the median of three requests, each on a new connection, takes longer
    than `within` (1 s). The time includes the connection set-up and the handshake. An endpoint
    whose requests fail is inconclusive.
    """
    for result in endpoint_replies:
        if result.replies is None or result.replies.worst.outcome is not RequestOutcome.OK:
            judge.inconclusive(
                result.endpoint.ref, "its requests did not succeed, so no latency was measured"
            )
            continue

        took = result.replies.latency
        allowed = result.endpoint.within
        latencies = [reply.seconds for reply in result.replies]
        judge.measure(
            f"latency of {result.endpoint.name}", took, "s", min(latencies), max(latencies)
        )
        observation = f"answers in {1000 * took:.0f} ms, {1000 * allowed:.0f} ms allowed"
        judge.that(took <= allowed, result.endpoint.ref, seen=observation, code="latency-too-high")
