"""Checks external-dns as a global load balancer: in each cluster, and across the clusters that share a name."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import combinations, product
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.checks.failover.addresses import judge_mistakes, read_all
from pytest_k8sha.checks.failover.service_dns import NETWORK_CONTROLS
from pytest_k8sha.core.errors import SystemAbsent
from pytest_k8sha.experiments.failover import plan as failover_plan
from pytest_k8sha.extension import Cause, NotEvaluated, ObjectRef, Scope, annotations_of, check
from pytest_k8sha.models.workloads.ready_replicas import ready_replicas
from pytest_k8sha.systems.external_dns import records
from pytest_k8sha.systems.external_dns.lint_rules import (
    PER_CLUSTER,
    controller_mistakes,
    object_mistakes,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge
    from pytest_k8sha.models.fleet.overview import Overview
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.systems.external_dns.records import Controller, Record

ABSENT = "no Deployment runs external-dns"
_ZONE_FLAGS = (
    "provider",
    "zone-id-filter",
    "aws-zone-type",
    "google-project",
    "azure-resource-group",
)
"""Two controllers with different values for one of these flags write to different zones."""


@dataclass(frozen=True)
class Publisher:
    """A controller in one cluster, with its records."""

    cluster: str
    controller: Controller
    records: list[Record]

    def may_share_zones(self, other: Publisher) -> bool:
        """Whether the flags of two controllers leave it open that they write to the same zone."""
        if self.cluster == other.cluster:
            return False

        for flag in _ZONE_FLAGS:
            ours = set(self.controller.values(flag))
            theirs = set(other.controller.values(flag))
            if ours and theirs and ours.isdisjoint(theirs):
                return False

        if not (self.controller.domains and other.controller.domains):
            return True

        pairs = product(self.controller.domains, other.controller.domains)
        return any(records.is_in(a, b) or records.is_in(b, a) for a, b in pairs)


def _scope(cluster: ConnectedCluster) -> Scope:
    """Only Deployments count as workloads, so that a cluster without external-dns needs no further list."""
    sources = {("apps", "Deployment"), *records.SOURCES.values()}
    return Scope(lambda *kind: cluster.snapshot.of_kind(*kind) if kind in sources else [])


def _publishers(judge: Judge, overview: Overview) -> list[Publisher]:
    """Returns the controllers of all clusters. Raises `SystemAbsent` if every cluster was read and none has one."""

    def read(cluster: ConnectedCluster) -> list[Publisher]:
        scope = _scope(cluster)
        return [Publisher(cluster.name, c, [*c.records(scope)]) for c in records.controllers(scope)]

    findings_before = len(judge.findings)
    publishers = [
        publisher for members in read_all(judge, overview, read).values() for publisher in members
    ]
    if not publishers and len(judge.findings) == findings_before:
        raise SystemAbsent(ABSENT)
    return publishers


@check(
    "FLT-XDN-001",
    "external-dns runs, and the records that it is asked to publish are valid",
    severity="high",
    impact="observe",
    why="external-dns only logs a record that it ignores or that the provider rejects, and the old record stays.",
    remedy="Correct the annotation or the DNSEndpoint, and see the log of external-dns.",
    controls=NETWORK_CONTROLS,
    causes=[
        Cause(
            "external-dns-record-invalid",
            "broken",
            "{object} {does|do} not publish the intended DNS records",
        )
    ],
    reads=["deployments.apps"],
)
def check_records(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check fails when external-dns is not ready, or LNT-061 finds a mistake in its flags, an
    annotation or a DNSEndpoint.
    """
    scope = _scope(cluster)
    controllers = records.controllers(scope)
    if not controllers:
        raise SystemAbsent(ABSENT)

    for deployment in (controller.container.pod.owner for controller in controllers):
        if ready_replicas(cluster, deployment):
            judge_mistakes(judge, deployment, controller_mistakes(deployment, scope))
        else:
            judge.failed(
                deployment,
                seen="no pod is ready",
                remedy="see the log of its pod",
                code="not-ready",
            )

    for obj in (obj for kind in records.SOURCES.values() for obj in scope.objects(*kind)):
        if obj["kind"] == "DNSEndpoint" or any(
            key.startswith("external-dns.") for key in annotations_of(obj)
        ):
            judge_mistakes(judge, obj, object_mistakes(obj, scope))


@check(
    "FLT-XDN-002",
    "Clusters that share a DNS zone have their own owner ids, and their own records for a shared name",
    severity="critical",
    impact="observe",
    why="Clusters with one owner id delete each other's records. Without set identifiers, a name leads to one cluster.",
    remedy=f"{PER_CLUSTER.capitalize()}.",
    controls=NETWORK_CONTROLS,
    clusters=2,
    causes=[Cause("external-dns-clusters-conflict", "loss", "The DNS records conflict: {object}")],
    reads=["deployments.apps"],
)
def check_shared_zones(fleet_overview: Overview, judge: Judge) -> None:
    """The check fails when:

    - two clusters in one zone have the same `--txt-owner-id`, and delete or overwrite each other's
      records;
    - they publish one name without separate set identifiers, with different routing policies, or
      both as `PRIMARY`.

    Two controllers share a zone unless their provider, `--domain-filter` or zone filters tell them
    apart. The check does not ask the provider.
    """
    judge_shared(judge, _publishers(judge, fleet_overview))


def judge_shared(judge: Judge, publishers: Sequence[Publisher]) -> None:
    """Compares the owner ids and the records of each two controllers that may write to the same zone."""
    for first, second in combinations(publishers, 2):
        if not first.may_share_zones(second):
            continue

        shared = [pair for pair in product(first.records, second.records) if _is_same_name(*pair)]
        clusters = f"{first.cluster} and {second.cluster}"
        shares_names = any(ours.identifier == theirs.identifier for ours, theirs in shared)
        _judge_owners(
            judge, first.controller, second.controller, clusters, shares_names=shares_names
        )
        _judge_shared_names(judge, shared, clusters)

    if not judge.findings:
        raise NotEvaluated("no two clusters publish to the same DNS zone")


def _judge_shared_names(
    judge: Judge, shared: Sequence[tuple[Record, Record]], clusters: str
) -> None:
    """Reports each name once, although it may have several pairs of records."""
    conflicts_by_name: dict[str, list[tuple[str, str]]] = {}
    for ours, theirs in shared:
        conflicts = list(_conflicts(ours, theirs))
        if conflicts or ours.name not in conflicts_by_name:
            conflicts_by_name[ours.name] = conflicts

    for name, conflicts in conflicts_by_name.items():
        code, message = conflicts[0] if conflicts else ("", "their records do not conflict")
        subject = ObjectRef.for_name(f"{name} in {clusters}")
        judge.that(not conflicts, subject, seen=message, code=code)


def _is_same_name(first: Record, second: Record) -> bool:
    """Returns whether two records have the same name and type. A CNAME counts as an A record."""
    types = [record.properties.get("type", "A").replace("CNAME", "A") for record in (first, second)]
    return first.name == second.name and types[0] == types[1]


def _judge_owners(
    judge: Judge, first: Controller, second: Controller, clusters: str, *, shares_names: bool
) -> None:
    """Checks that neither of two controllers takes the records of the other for its own."""
    ours = _ownership(first)
    theirs = _ownership(second)
    # A value with $( comes from a variable, and may be anything.
    differs = any(a != b and "$(" not in a + b for a, b in zip(ours, theirs, strict=True))
    policies = [first.value("policy", "sync"), second.value("policy", "sync")]
    deletes = "sync" in policies
    interferes = deletes or shares_names

    name = ObjectRef.for_name(f"owner ids of {clusters}")
    same = f"both are {ours.owner_id}"
    if ours.registry == "noop":
        judge.skipped(name, "no registry is used")
    elif "$(" in ours.owner_id + theirs.owner_id:
        reason = "an owner id comes from a variable that the Deployment does not show"
        judge.inconclusive(name, reason)
    elif differs:
        judge.passed(name, f"{ours.owner_id} and {theirs.owner_id}")
    elif not interferes and "$(" not in "".join(policies):
        judge.passed(name, f"{same}, but they delete no record and share none")
    elif ours != theirs or not interferes:
        reason = f"{same}, and variables that a Deployment does not show may set other flags"
        judge.inconclusive(name, reason)
    elif shares_names or (first.domains and second.domains):
        if deletes:
            observation = f"{same}, so each deletes the records of the other"
        else:
            observation = f"{same}, so each takes the records of the other for its own"
        remedy = "set another --txt-owner-id in one cluster, and then change the owner in the TXT records of its names"
        judge.failed(name, seen=observation, remedy=remedy, code="shared-owner-id")
    else:
        reason = f"{same}, and without --domain-filter it is unknown whether they share a zone"
        judge.inconclusive(name, reason)


class _Ownership(NamedTuple):
    """The flags by which a controller recognizes its own records."""

    owner_id: str
    prefix: str
    suffix: str
    registry: str


def _ownership(controller: Controller) -> _Ownership:
    return _Ownership(
        controller.value("txt-owner-id", "default"),
        controller.value("txt-prefix"),
        controller.value("txt-suffix"),
        controller.value("registry", "txt"),
    )


def _conflicts(first: Record, second: Record) -> Iterator[tuple[str, str]]:
    """Yields the cause code and the message of a conflict between two clusters' records for one name."""
    roles = [record.properties.get("aws-failover") for record in (first, second)]
    if first.identifier == second.identifier:
        if records.contest(first, second):
            identifier = first.identifier
            reason = (
                f"both use the set identifier {identifier}"
                if identifier
                else "they have no set identifier"
            )
            yield "record-contested", f"{reason}, so the name leads to only one of them"
    elif first.policies != second.policies or not (first.identifier and second.identifier):
        policies = " and ".join(
            "".join(record.policies[:1]) or "none" for record in (first, second)
        )
        yield (
            "mixed-policies",
            f"the records of one name need the same routing policy, but these have {policies}",
        )
    elif roles[0] and roles[0] == roles[1]:
        yield (
            "same-role",
            f"both are {roles[0]}; the provider accepts one PRIMARY and one SECONDARY",
        )


@check(
    "FLT-XDN-003",
    "The TTL of every name that fails over is shorter than the RTO",
    severity="high",
    impact="observe",
    why="Clients keep the address of a lost cluster for as long as the TTL allows.",
    remedy="Set the annotation ttl, or recordTTL, to a third of the RTO or less, which leaves time to detect the loss.",
    controls=NETWORK_CONTROLS,
    causes=[Cause("external-dns-ttl-too-long", "loss", "The TTL of {object} exceeds the RTO")],
)
def check_ttl(fleet_overview: Overview, _k8sha: Session, judge: Judge) -> None:
    """The check fails when a name that has a set identifier, or that several clusters publish, has
    a TTL of the RTO or more. The RTO is that of the failover plan. A name without a TTL is
    inconclusive, because the default depends on the provider.
    """
    publishers = _publishers(judge, fleet_overview)
    path = _k8sha.failover_plan
    if path is None:
        raise NotEvaluated(
            "no RTO is declared",
            remedy="set objectives.rto in a failover plan: --k8sha-failover FILE",
        )
    judge_ttl(judge, publishers, failover_plan.load(path).objectives.rto)


def judge_ttl(judge: Judge, publishers: Sequence[Publisher], rto: float) -> None:
    """Checks that the TTL of each name that fails over is shorter than the RTO.

    A name fails over if it has a set identifier, or if several clusters publish it.
    """
    for publisher in publishers:
        shared = {
            record.name
            for other in publishers
            if publisher.may_share_zones(other)
            for record in other.records
        }
        for record in (
            record for record in publisher.records if record.identifier or record.name in shared
        ):
            name = ObjectRef.for_name(f"{record.name} in {publisher.cluster}")
            if record.ttl is None:
                judge.inconclusive(name, "it sets no TTL, and the provider's default is unknown")
            else:
                observation = f"its TTL is {record.ttl:g} s, and the RTO {rto:g} s"
                judge.that(record.ttl < rto, name, seen=observation, code="ttl-exceeds-rto")

    if not judge.findings:
        raise NotEvaluated("no name has a set identifier, or is published by several clusters")


CHECKS = [check_records, check_shared_zones, check_ttl]
