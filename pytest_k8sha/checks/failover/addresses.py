"""Checks that address ranges and load balancers do not overlap, in a cluster or between clusters. Read-only."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from itertools import combinations
from typing import TYPE_CHECKING

from pytest_k8sha.api.overview import READ_TIMEOUT
from pytest_k8sha.checks.failover.fleet import cause_code, readable_clusters
from pytest_k8sha.checks.failover.service_dns import NETWORK_CONTROLS
from pytest_k8sha.clusters.identity import ClusterSubject
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.wait import at_once
from pytest_k8sha.lint.engine.finding import severity_of
from pytest_k8sha.models.network import address_ranges
from pytest_k8sha.models.network.address_ranges import NOUNS, AddressRange, Membership, Purpose
from pytest_k8sha.models.workloads.objects import subject
from pytest_k8sha.models.workloads.results import require

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.federation.plan import Plan
    from pytest_k8sha.models.fleet.overview import Overview


DECLARE = "declare it under `ranges` in the federation plan"
LISTED = 3
"""The number of overlaps that a finding describes."""


@dataclass(frozen=True)
class Addressing:
    """The ranges of one cluster, and the networks that it belongs to."""

    ranges: list[AddressRange]
    memberships: list[Membership]

    @property
    def purposes(self) -> set[Purpose]:
        """The purposes, such as pods or services, for which a valid range is known."""
        return {entry.purpose for entry in self.ranges if entry.networks}

    @property
    def invalid(self) -> list[str]:
        """A message for each entry that is not an address range."""
        return [
            f"the {entry} is not an address range" for entry in self.ranges if not entry.networks
        ]


def _read_addressing(plan: Plan, cluster: ConnectedCluster) -> Addressing:
    """Reads the ranges of a cluster, together with those that the federation plan declares for it."""
    declared = (
        plan.ranges[cluster.name].model_dump(by_alias=True) if cluster.name in plan.ranges else {}
    )
    read = address_ranges.cluster_reader(cluster)
    ranges = [
        AddressRange(purpose, text, "federation plan")
        for purpose in NOUNS
        for text in declared.get(purpose, ())
    ]
    return Addressing(address_ranges.ranges_of(read, ranges), address_ranges.memberships_of(read))


def read_all[T](
    judge: Judge, overview: Overview, read: Callable[[ConnectedCluster], T]
) -> dict[str, T]:
    """Reads all clusters at the same time, and reports those that cannot be read as inconclusive."""
    names = [status.name for status in readable_clusters(judge, overview)]
    answers = at_once(
        {name: partial(read, overview.clusters[name]) for name in names}, READ_TIMEOUT
    )
    results = {}
    for name in names:
        answer = answers.get(name)
        if answer is None or isinstance(answer, Exception):
            reason = f"could not be read: {answer or f'no response within {READ_TIMEOUT:g} s'}"
            judge.inconclusive(ClusterSubject(name), reason)
        else:
            results[name] = answer
    return results


@check(
    "FLT-RNG-001",
    "The address ranges of connected clusters do not overlap",
    severity="high",
    impact="observe",
    why="A cluster delivers packets for its own ranges locally, so they never reach the other cluster.",
    remedy="Move one cluster to unused ranges, which usually means rebuilding it, or connect the clusters through "
    "gateways that translate addresses.",
    controls=NETWORK_CONTROLS,
    clusters=2,
    causes=[Cause("connected-ranges-overlap", "broken", "The address ranges of {object} overlap")],
    reads=["servicecidrs.networking.k8s.io"],
)
def check_connected_ranges(fleet_overview: Overview, federation_plan: Plan, judge: Judge) -> None:
    """The check compares two clusters only if a network add-on connects them, or if the federation
    plan lists them under `networks`. Other pairs are listed as skipped.

    Service ranges come from the ServiceCIDR objects, and pod ranges from the pools of the network
    add-on. Without those, kubeadm's configuration and the nodes count. Submariner routes pods and
    Services, or with Globalnet only the global ranges. A routed range that is unknown makes the
    pair inconclusive. Node addresses are not compared.

    Clusters that are not connected may use the same ranges, and so may clusters behind gateways
    that translate addresses.
    """
    judge_connected(
        judge,
        read_all(judge, fleet_overview, partial(_read_addressing, federation_plan)),
        federation_plan,
    )


def judge_connected(judge: Judge, clusters: Mapping[str, Addressing], plan: Plan) -> None:
    """Checks each pair of clusters for overlaps in the ranges that are routed between them."""
    for first, second in combinations(sorted(clusters), 2):
        _judge_pair(judge, clusters, first, second, plan)

    if not judge.findings:
        raise NotEvaluated("there is only one cluster")


def _judge_pair(
    judge: Judge, clusters: Mapping[str, Addressing], first: str, second: str, plan: Plan
) -> None:
    """Checks the routed ranges of two clusters. Skips the pair if no network is known to connect them."""
    pair = ObjectRef.for_name(f"clusters {first} and {second}")

    networks = set()
    routed: set[Purpose] = set()
    for network, purposes in _connecting_networks(clusters, first, second, plan):
        networks.add(network)
        routed.update(purposes)
    if not networks:
        reason = "no connection is known; declare one under `networks` in the federation plan"
        judge.skipped(pair, reason)
        return

    connection = f"connected by {' and '.join(sorted(networks))}"
    overlaps = address_ranges.overlaps_between(
        clusters[first].ranges, clusters[second].ranges, routed
    )
    if overlaps:
        texts = [f"the {a} of {first} overlaps the {b} of {second}" for a, b in overlaps]
        observation = f"{connection}, but {_join_overlaps(texts)}"
        judge.failed(pair, seen=observation, code=_overlap_code(overlaps))
        return

    doubts = []
    for name in (first, second):
        # A cluster need not have a pool for load balancers.
        for purpose in sorted(routed - clusters[name].purposes - {"load-balancers"}):
            doubts.append(f"the {NOUNS[purpose]} of {name} is unknown; {DECLARE}")
    doubts += clusters[first].invalid + clusters[second].invalid

    if doubts:
        judge.inconclusive(pair, doubts[0])
    else:
        ranges = ", ".join(sorted(routed))
        judge.passed(pair, f"{connection}; no routed range ({ranges}) overlaps another")


def _connecting_networks(
    clusters: Mapping[str, Addressing], first: str, second: str, plan: Plan
) -> Iterator[tuple[str, Iterable[Purpose]]]:
    """Yields the name and the routed ranges of each network that connects two clusters."""
    for network in plan.networks:
        if {first, second} <= {*network.clusters}:
            yield "a network of the federation plan", network.routes

    for a in clusters[first].memberships:
        for b in clusters[second].memberships:
            if a.network == b.network and (a.id in b.peers or b.id in a.peers):
                yield a.network, (*a.routed, *b.routed)


@check(
    "FLT-RNG-002",
    "The ranges of a cluster's pods, Services and load balancers do not overlap",
    severity="high",
    impact="observe",
    why="Once a pod and a Service get the same address, the pod's traffic goes to the Service.",
    remedy="Add a pool in an unused range, and move the pods or load balancers to it before you remove the old pool.",
    controls=NETWORK_CONTROLS,
    causes=[
        Cause(
            "cluster-ranges-overlap",
            "broken",
            "{object} {uses|use} one address range for two purposes",
        )
    ],
    reads=["servicecidrs.networking.k8s.io"],
)
def check_cluster_ranges(fleet_overview: Overview, federation_plan: Plan, judge: Judge) -> None:
    """The table `ranges` of the report lists the ranges that were found."""
    judge_each(judge, read_all(judge, fleet_overview, partial(_read_addressing, federation_plan)))


def judge_each(judge: Judge, clusters: Mapping[str, Addressing]) -> None:
    """Checks that the ranges within each cluster do not overlap. Also records the table ``ranges``."""
    rows = [
        {"cluster": name, "purpose": entry.purpose, "range": entry.value, "source": entry.source}
        for name, addressing in clusters.items()
        for entry in addressing.ranges
    ]
    judge.table("ranges", rows)
    for name, addressing in clusters.items():
        label = ClusterSubject(name)
        nouns = [NOUNS[purpose] for purpose in NOUNS if purpose in addressing.purposes]
        overlaps = address_ranges.overlaps_within(addressing.ranges)
        if overlaps:
            judge.failed(
                label,
                seen=_join_overlaps([f"the {a} overlaps the {b}" for a, b in overlaps]),
                code=_overlap_code(overlaps),
            )
        elif addressing.invalid:
            judge.inconclusive(label, addressing.invalid[0])
        elif len(nouns) < 2:
            missing = "pod" if "pods" not in addressing.purposes else "Service"
            judge.skipped(label, f"its {missing} range is unknown; {DECLARE}")
        else:
            judge.passed(label, f"no overlap between its {' and '.join(nouns)}")


@check(
    "FLT-LBS-003",
    "Every load balancer has the address that it requests, and shares its address and port with no other",
    severity="high",
    impact="observe",
    why="DNS records and firewalls name the requested address, and only one of two Services gets a shared port.",
    remedy="Request a free address in the way that the provider supports; some ignore spec.loadBalancerIP.",
    controls=NETWORK_CONTROLS,
    causes=[
        Cause("load-balancer-address", "broken", "{object} {does|do} not have the intended address")
    ],
)
def check_assigned_addresses(fleet_overview: Overview, federation_plan: Plan, judge: Judge) -> None:
    """The check fails when:

    - a Service has another address than `spec.loadBalancerIP`;
    - two Services have the same address and port, in one cluster or in one of the `networks` of the
      federation plan.
    """
    services = read_all(
        judge, fleet_overview, lambda cluster: cluster.snapshot.of_kind("", "Service")
    )
    judge_assigned(judge, services, federation_plan)


def judge_assigned(judge: Judge, services: Mapping[str, list[Object]], plan: Plan) -> None:
    """Checks the address of each load balancer. ``services`` has the Services of each cluster."""
    sockets = _Sockets(plan)
    for cluster, cluster_services in services.items():
        for service in cluster_services:
            _judge_load_balancer(judge, cluster, service, sockets)

    require(judge.findings, "load balancer with an address")


class _Sockets:
    """Tracks which Services use each combination of address, protocol and port."""

    def __init__(self, plan: Plan) -> None:
        routing = [network for network in plan.networks if "load-balancers" in network.routes]
        self._networks = [set(network.clusters) for network in routing]
        self._users: dict[str, list[tuple[str, str]]] = {}

    def claim(self, socket: str, cluster: str, service: str) -> str:
        """Records a user of the socket, and returns the latest one that it conflicts with, if any."""
        users = self._users.setdefault(socket, [])
        conflict = ""
        for other_cluster, other_service in users:
            # Separate networks may use the same private address.
            pair = {cluster, other_cluster}
            if cluster == other_cluster or any(pair <= network for network in self._networks):
                conflict = other_service

        users.append((cluster, service))
        return conflict


def _judge_load_balancer(judge: Judge, cluster: str, service: Object, sockets: _Sockets) -> None:
    """Checks that a load balancer has the address that it requests, and shares no address and port."""
    spec = service["spec"]
    ingress = value_at(service, "status.loadBalancer.ingress")
    if spec.get("type") != "LoadBalancer" or not ingress:
        return

    description = f"{subject(service)} in {cluster}"
    addresses = [entry["ip"] for entry in ingress if entry.get("ip")]
    problems = {}

    requested = spec.get("loadBalancerIP")
    if requested and addresses and requested not in addresses:
        problems["other-address"] = f"it requests {requested}, but has {', '.join(addresses)}"

    used = []
    for address in addresses:
        for port in spec.get("ports") or ():
            used.append(f"{address} {port['protocol']}/{port['port']}")
    for socket in dict.fromkeys(used):
        other = sockets.claim(socket, cluster, description)
        if other:
            problems["shared-address"] = f"{other} also has {socket}"

    if problems:
        observation = "; ".join(problems.values())
    else:
        observation = f"it has {', '.join(addresses) or 'a host name'}"
    code = cause_code("load-balancer-address", problems)
    judge.that(not problems, description, seen=observation, code=code, about=service)


def judge_mistakes(judge: Judge, obj: Object, mistakes: Iterable[Finding]) -> None:
    """Reports the mistakes that lint rules found in an object of a cluster. Notes do not count."""
    errors = [mistake for mistake in mistakes if severity_of(mistake) != "note"]
    observations = [error.seen for error in errors]
    remedies = dict.fromkeys(error.remedy for error in errors)
    codes = {error.code for error in errors}

    judge.that(
        not errors,
        subject(obj),
        seen="; ".join(observations) or "no rule found a mistake",
        remedy="; ".join(remedies),
        code=",".join(sorted(codes)),
        about=obj,
    )


def _join_overlaps(texts: list[str]) -> str:
    shown = texts[:LISTED]
    if len(texts) > LISTED:
        shown.append(f"and {len(texts) - LISTED} more")
    return "; ".join(shown)


def _overlap_code(overlaps: Iterable[tuple[AddressRange, AddressRange]]) -> str:
    return cause_code("ranges-overlap", (entry.purpose for pair in overlaps for entry in pair))
