"""Finds what keeps a backup from working, whatever its last result. Other checks report the same causes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.graph import DependencyMap, parts_of
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.network.addresses import is_ip_address
from pytest_k8sha.models.backups.tools import THEN_BACK_UP, Coverage, State, Survives
from pytest_k8sha.models.network.calls.decisions import Decisions
from pytest_k8sha.models.network.calls.findings import has_own_resolver, judge_configured_calls
from pytest_k8sha.models.network.calls.network import NO_ADDRESS, Network
from pytest_k8sha.models.network.endpoints import Pod
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.routes import unresolved_addresses
from pytest_k8sha.models.workloads.pod_references import Reference, references

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.coverage.jobs.backup_job import BackupJob
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.backups.objects import ClusterObjects

_REQUIRED_KINDS = {"Secret", "ConfigMap", "PersistentVolumeClaim", "ServiceAccount"}
_REPORTING = re.compile(r"push|metric|health|hook|notif|ntfy|smtp|mail|otel|alert", re.IGNORECASE)
"""Matches the addresses to which a job only reports its result."""


@dataclass(frozen=True)
class Obstacle:
    """Why a backup cannot work. ``reported_as`` is the object and the cause under which another check reports it."""

    problem: str
    remedy: str = ""
    reported_as: tuple[ObjectRef, str] | None = None
    is_certain: bool = True

    def applied_to(self, answer: Coverage) -> Coverage:
        reason = answer.reason_with(self.problem)
        if not self.is_certain:
            return replace(answer, state=max(answer.state, State.UNKNOWN), reason=reason)
        return replace(
            answer,
            state=State.BLOCKED,
            reason=reason,
            remedy=self.remedy,
            reported_as=self.reported_as,
        )


class _RequiredObjects:
    """The objects that pods refer to. Of Secrets and ConfigMaps, it has only the keys."""

    def __init__(self, objects: ClusterObjects) -> None:
        self._objects = objects
        self._by_kind: dict[str, dict[tuple[str, str], Object] | None] = {}

    def problem(self, namespace: str, reference: Reference) -> str:
        if reference.kind not in self._by_kind:
            self._by_kind[reference.kind] = self._read(reference.kind)

        known = self._by_kind[reference.kind]
        return "" if known is None else reference.problem(known.get((namespace, reference.name)))

    def _read(self, kind: str) -> dict[tuple[str, str], Object] | None:
        if kind in {"Secret", "ConfigMap"}:
            return self._objects.data_keys(kind)
        if not self._objects.serves("", kind):
            return None

        try:
            items = self._objects.list("", kind)
        except K8shaError:  # what cannot be listed is not known to be missing
            return None
        return {(item["metadata"]["namespace"], name_of(item)): item for item in items}


def missing_secret(objects: ClusterObjects, namespace: str, name: str, key: str = "") -> bool:
    """Whether a Secret, or a key of it, is known not to exist. False if Secrets cannot be listed."""
    return bool(objects.shared(_RequiredObjects).problem(namespace, Reference("Secret", name, key)))


def obstacle_of(objects: ClusterObjects, job: BackupJob, claim: Claim) -> Obstacle | None:
    """Returns what keeps a CronJob from saving a claim, if anything does."""
    found = [*_missing_objects(objects, job), *_missing_services(job)]
    try:
        found += _denied_connections(objects, job, claim)
    except K8shaError as error:
        found.append(Obstacle(f"its network policies are not known: {error}", is_certain=False))
    return max(found, key=lambda obstacle: obstacle.is_certain, default=None)


def _missing_objects(objects: ClusterObjects, job: BackupJob) -> Iterator[Obstacle]:
    for reference in references(job.settings.pod):
        if reference.kind not in _REQUIRED_KINDS:
            continue

        problem = objects.shared(_RequiredObjects).problem(job.namespace, reference)
        if problem:
            name = f"{reference.kind} {reference.name}"
            is_secret = reference.kind == "Secret"
            cause = "required-secret-missing" if is_secret else "required-object-missing"
            remedy = (
                f"provide what {job.name} needs of {name}, or correct the reference; {THEN_BACK_UP}"
            )
            yield Obstacle(f"its {name} {problem}", remedy, (ObjectRef.of(job.obj), cause))


def _missing_services(job: BackupJob) -> Iterator[Obstacle]:
    for address in job.connections.unresolved:
        if _REPORTING.search(f"{address.host} {address.detail}"):
            continue

        # A job that has no other source needs the address.
        is_certain = address.is_certain or not (job.connections.dumped or job.volumes.copied)
        cause = unresolved_addresses.PORT_CODE if address.port else unresolved_addresses.CODE
        for finding in unresolved_addresses.findings([address], [job.namespace], ()):
            yield Obstacle(finding.seen, finding.remedy, (ObjectRef.of(job.obj), cause), is_certain)


def _denied_connections(
    objects: ClusterObjects, job: BackupJob, claim: Claim
) -> Iterator[Obstacle]:
    edges = (*job.connections.dumped.get(claim, ()), *job.connections.uploads)
    if not edges and not job.connections.bucket:
        return

    network = objects.shared(_network)
    for finding in judge_configured_calls(network, DependencyMap(edges)):
        reported_as = (finding.object, "connection-denied") if finding.object else None
        yield Obstacle(finding.seen, finding.remedy, reported_as)

    # The host of a route may be reached inside the cluster, and so may a proxy.
    if job.store.is_in_cluster or job.settings.has_proxy or not network.has_policies(job.namespace):
        return

    ports = [edge.port for edge in job.connections.uploads if not parts_of(edge.target)[0]]
    if job.connections.bucket:
        ports.append(443)
    if not ports:
        return

    # The lookups of its other addresses are among the configured calls.
    needs_dns = bool(job.connections.bucket) and not has_own_resolver(job.settings.pod)
    decisions = Decisions(network)
    for pod in network.pods_of(job.name)[:1]:
        pods = f"the pods of {job.name}"
        denial = _admin_denial(decisions, pod, pods, job.store.description, ports)
        if denial:
            yield denial

        denied = _denied_peers(decisions, pod, job.store.description, ports, needs_dns=needs_dns)
        if denied:
            remedy = f"add egress rules that let the pods of {job.name} reach {denied}"
            yield Obstacle(f"no egress rule lets it reach {denied}", remedy)


def _admin_denial(
    decisions: Decisions, pod: Pod, pods: str, store: str, ports: Sequence[int]
) -> Obstacle | None:
    """Finds the cluster-wide policy that keeps a pod from a store outside. ``pods`` names such pods in the remedy."""
    policies = [decisions.admin_denial_of_outside(pod, port) for port in ports]
    if not all(policies):
        return None

    target = f"{store} on port {ports[0]}"
    remedy = f"in {policies[0]}, allow {pods} to reach {target}, before the rule that denies it"
    return Obstacle(f"{policies[0]} keeps it from {target}", remedy)


def _denied_peers(
    decisions: Decisions, pod: Pod, store: str, ports: Sequence[int], *, needs_dns: bool
) -> str:
    """Names what a pod needs for an upload to a store outside, and certainly cannot reach. Empty if nothing."""
    denied = []
    if all(decisions.denies_outside(pod, port) for port in ports):
        denied.append(f"{store} on port {ports[0]}" if ports[0] else store)

    denial = decisions.of_lookups(pod) if needs_dns else None
    if denial and not denial.doubt:
        denied.append(f"the cluster DNS on UDP and TCP port {denial.endpoint.port}")
    return ", and ".join(denied)


def denied_upload(
    objects: ClusterObjects, answer: Coverage, labels: dict[str, str], port: int
) -> Obstacle | None:
    """Finds the policies that keep a backup pod with these labels, in the claim's namespace, from a store outside."""
    namespace = answer.claim.namespace
    if answer.store is None or answer.survives >= Survives.UNKNOWN or not port:
        return None

    try:
        network = objects.shared(_network)
        if not network.has_policies(namespace):
            return None

        template = {
            "metadata": {"name": "backup", "labels": labels},
            "spec": {},
            "status": {"podIP": NO_ADDRESS},
        }
        pod = Pod.of(template, network.namespaces[namespace])
        selector = ",".join(f"{key}={value}" for key, value in labels.items())
        pods = f"the pods with {selector}"
        store = answer.store.description

        decisions = Decisions(network)
        by_admin = _admin_denial(decisions, pod, pods, store, [port])
        denied = _denied_peers(decisions, pod, store, [port], needs_dns=not is_ip_address(store))
        policies = objects.list("networking.k8s.io", "NetworkPolicy")
    except K8shaError as error:
        return Obstacle(f"its network policies are not known: {error}", is_certain=False)

    if by_admin or not denied:
        return by_admin

    # After a success under the same policies, there may be a proxy, or nothing enforces them.
    own = [obj["metadata"] for obj in policies if obj["metadata"]["namespace"] == namespace]
    is_certain = any(metadata["creationTimestamp"] > answer.last_success for metadata in own)
    remedy = f"add egress rules that let {pods} reach {denied}"
    return Obstacle(f"no egress rule lets its pods reach {denied}", remedy, is_certain=is_certain)


def _network(objects: ClusterObjects) -> Network:
    return Network(objects.list, Rules.of(objects.cluster), is_whole_cluster=True)
