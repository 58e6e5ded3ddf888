"""Finds the workloads of a standby cluster that would take over from those of a primary.

A declared standby stands in for every workload. Without a declaration, the only sign is the same workload at 0
replicas. A staging cluster can look like that too, so `pair` looks for what tells them apart.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.routes import GATEWAY_API, route_references
from pytest_k8sha.core.kubernetes.objects import annotations_of, group_of, labels_of, value_at
from pytest_k8sha.models.workloads import scale_to_zero
from pytest_k8sha.models.workloads.namespaces import is_add_on

if TYPE_CHECKING:
    from pytest_k8sha.checks.failover.replicas.links import ReplicaLink
    from pytest_k8sha.models.workloads.model import Inventory, Workload

_TEST_ENVIRONMENT = re.compile(
    r"(?<![a-z])(staging|stage|stg|dev|development|test|testing|qa|uat|sandbox|preview|(?:pre|non)-?prod)(?![a-z])"
)
_STANDBY_NAME = re.compile(r"(?<![a-z])(dr|standby|secondary|passive|failover|recovery)(?![a-z])")
_ROLES = ("primary", "main", "replica", "standby", "secondary", "dr")
_ENVIRONMENT_LABELS = ("env", "environment", "stage")
_DOWNSCALER = re.compile(r"kube-green|downscaler")
"""Matches the images, API groups, field managers and annotations of tools that stop workloads outside working hours."""
_GENERIC_HOST = re.compile(r"\*.*|.*\.local|(.*\.)?localhost")
"""Matches the hosts that unrelated clusters can share."""


@dataclass(frozen=True)
class WorkloadPair:
    """A workload that runs in the primary, and its counterpart in the standby."""

    primary: Workload
    standby: Workload
    doubt: str = ""
    """Why it may not be meant to take over. Its failures are then only suggestions."""


@dataclass
class Pairing:
    """The workloads of a primary, by what a standby has for them."""

    primary: str
    standby: str
    is_declared: bool
    pairs: list[WorkloadPair] = field(default_factory=list)
    missing: list[Workload] = field(default_factory=list)
    """What a declared standby lacks."""
    left_out: list[tuple[Workload, str]] = field(default_factory=list)
    """The other workloads, each with the reason."""


def pair(
    primary_name: str,
    primary: Inventory,
    standby_name: str,
    standby: Inventory,
    *,
    is_declared: bool,
    links: Sequence[ReplicaLink] = (),
    standby_api_groups: Collection[str] = (),
) -> Pairing:
    """Pairs each workload that has replicas in the primary. Without pairs, an undeclared cluster is no standby."""
    pairing = Pairing(primary_name, standby_name, is_declared)
    counterparts = {str(workload): workload for workload in standby.workloads}
    names = set(map(str, primary.workloads))
    unpaired = [workload for workload in standby.workloads if str(workload) not in names]
    signs = _Signs(pairing, primary, standby, standby_api_groups)

    for workload in filter(_has_replicas, primary.workloads):
        counterpart = counterparts.get(str(workload))
        if primary.is_placeholder(workload):
            pairing.left_out.append((workload, "it only reserves capacity"))
        elif not is_declared:
            signs.add(workload, counterpart)
        elif counterpart:
            pairing.pairs.append(WorkloadPair(workload, counterpart))
        elif renamed := _replica(links, workload, unpaired) or _renamed(
            pairing, workload, unpaired
        ):
            unpaired.remove(renamed)
            pairing.pairs.append(WorkloadPair(workload, renamed))
        elif reason := _unpaired_replica(links, workload):
            pairing.left_out.append((workload, reason))
        elif _has_owner(standby, workload):
            pairing.left_out.append((workload, f"its operator runs no such pods in {standby_name}"))
        elif is_add_on(workload.namespace):
            pairing.left_out.append(
                (workload, f"it is an add-on that {standby_name} does not have")
            )
        else:
            pairing.missing.append(workload)
    return pairing


def may_be_standby(inventory: Inventory) -> bool:
    """Whether `pair` can find anything in an undeclared cluster. If not, no other cluster needs to be read."""
    stopped = (w for w in inventory.workloads if w.scalable and not w.replicas)
    return any(not _scaler(inventory, workload) for workload in stopped)


class _Signs:
    """Decides which workloads of an undeclared cluster are on standby."""

    def __init__(
        self, pairing: Pairing, primary: Inventory, standby: Inventory, api_groups: Collection[str]
    ) -> None:
        self._pairing = pairing
        self._primary = primary
        self._standby = standby
        self._api_groups = api_groups

        # Databases and add-ons run in a standby too, so only the other workloads show whether a cluster is in use.
        running = {str(workload) for workload in primary.workloads if _has_replicas(workload)}
        applications = list(filter(_is_application, standby.workloads))
        active = sum(map(_has_replicas, applications))
        stopped = [w for w in applications if str(w) in running and not w.replicas]
        self._is_in_use = active > max(len(stopped), 1)

    def add(self, workload: Workload, counterpart: Workload | None) -> None:
        name = self._pairing.standby
        if counterpart is None:
            reason = f"{name} does not have it, and is not declared as a standby"
        elif counterpart.replicas:
            reason = f"it runs in {name} too, which is not declared as a standby"
        elif self._is_other_environment(workload, counterpart):
            reason = f"its names or labels in {name} are those of another environment"
        else:
            reason = _scaler(self._standby, counterpart)

        if counterpart and not reason:
            doubt = self._doubt(workload, counterpart)
            self._pairing.pairs.append(WorkloadPair(workload, counterpart, doubt))
        else:
            self._pairing.left_out.append((workload, reason))

    def _is_other_environment(self, workload: Workload, counterpart: Workload) -> bool:
        of_primary = _test_environments(self._pairing.primary, self._primary, workload)
        of_standby = _test_environments(self._pairing.standby, self._standby, counterpart)
        return of_primary != of_standby

    def _doubt(self, workload: Workload, counterpart: Workload) -> str:
        primary_hosts = set(_hosts(self._primary, workload.namespace))
        standby_hosts = set(_hosts(self._standby, workload.namespace))
        shares_host = any(
            not _GENERIC_HOST.fullmatch(host) for host in primary_hosts & standby_hosts
        )
        if shares_host or _STANDBY_NAME.search(self._pairing.standby):
            return ""

        if primary_hosts and standby_hosts and primary_hosts != standby_hosts:
            return "its routes have other hosts"
        if _images(workload) != _images(counterpart):
            return "it has other images"
        if self._is_in_use:
            return "most of its workloads run"
        if self._downscaler:
            return f"{self._downscaler} may have stopped its workloads outside working hours"
        return ""

    @cached_property
    def _downscaler(self) -> str:
        """Names what may scale down any workload of the cluster on a schedule; empty if nothing is known to."""
        names = list(self._api_groups)
        for workload in self._standby.workloads:
            names += _images(workload)

        namespaces = self._standby.indexes.objects_by_name("", "Namespace", "") or {}
        for name, namespace in namespaces.items():
            names += annotations_of(namespace)
            if cron_job := _scaling_cron_job(self._standby, name):
                return f"CronJob {name}/{cron_job}"

        tool = _DOWNSCALER.search(" ".join(names))
        return tool[0] if tool else ""


def _replica(
    links: Sequence[ReplicaLink], workload: Workload, candidates: list[Workload]
) -> Workload | None:
    """Finds the replica of a database, or what is named after that, such as ``pg-b-pooler`` for ``pg-a-pooler``."""
    for link in links:
        source, replica = link.source, link.replica
        name, count = re.subn(rf"\b{re.escape(source.name)}\b", replica.name, workload.name)
        if not (link.is_certain and count and source.namespace == workload.namespace):
            continue

        expected = (workload.kind, replica.namespace, name, workload.suffix)
        for other in candidates:
            if (other.kind, other.namespace, other.name, other.suffix) == expected:
                return other
    return None


def _unpaired_replica(links: Sequence[ReplicaLink], workload: Workload) -> str:
    """Says why a database is not compared with its replica; empty if it has none."""
    for link in links:
        has_name = (link.source.namespace, link.source.name) == (workload.namespace, workload.name)
        # An application can have the name of its database.
        if has_name and workload.kind in {link.source.obj["kind"], "StatefulSet"}:
            if link.is_certain:
                return f"no such pods were found for its replica, {link.replica}"
            return f"{link.replica} may be its replica, but its settings do not show that"
    return ""


def _renamed(pairing: Pairing, workload: Workload, candidates: list[Workload]) -> Workload | None:
    """Finds a workload that is named after its cluster or role, such as ``db-west`` for ``db-east``."""
    ignored = {*pairing.primary.split("-"), *pairing.standby.split("-"), *_ROLES}
    words = set(workload.name.split("-")) - ignored
    similar = []
    for other in candidates:
        if (other.kind, other.namespace) != (workload.kind, workload.namespace):
            continue

        other_words = set(other.name.split("-")) - ignored
        if other_words == words and _images(other) == _images(workload):
            similar.append(other)
    return similar[0] if len(similar) == 1 else None


def _has_owner(standby: Inventory, workload: Workload) -> bool:
    """Whether the standby has the custom resource of a workload, such as that of a hibernated database."""
    owner = workload.operator
    if not owner:
        return False

    objects = standby.indexes.objects_by_name(group_of(owner), owner["kind"], workload.namespace)
    return owner["name"] in (objects or {})


def _has_replicas(workload: Workload) -> bool:
    return workload.scalable and workload.replicas > 0


def _is_application(workload: Workload) -> bool:
    return workload.kind == "Deployment" and not is_add_on(workload.namespace)


def _scaler(inventory: Inventory, workload: Workload) -> str:
    """Names what stops a workload while it is idle, or at night; empty if nothing is known to."""
    if cron_job := _scaling_cron_job(inventory, workload.namespace):
        return f"CronJob {cron_job} scales workloads on a schedule"

    for entry in workload.obj["metadata"].get("managedFields") or ():
        if _DOWNSCALER.search(entry.get("manager", "")):
            return f"{entry['manager']} scales it on a schedule"

    return scale_to_zero.intended(inventory.indexes, workload)


def _scaling_cron_job(inventory: Inventory, namespace: str) -> str:
    """Returns the name of a CronJob that sets replicas; empty if the namespace has none."""
    cron_jobs = inventory.indexes.objects_by_name("batch", "CronJob", namespace) or {}
    for name, cron_job in cron_jobs.items():
        is_active = not value_at(cron_job, "spec.suspend")
        if is_active and "--replicas" in str(value_at(cron_job, "spec.jobTemplate")):
            return name
    return ""


def _test_environments(cluster: str, inventory: Inventory, workload: Workload) -> set[str]:
    labels = {**labels_of(workload.obj), **workload.labels}
    return environments(cluster, inventory, workload.namespace, labels)


def environments(
    cluster: str, inventory: Inventory, namespace: str, own_labels: Mapping[str, str]
) -> set[str]:
    """Returns words such as ``staging`` from the name of the cluster, and the hosts and labels of an application."""
    namespaces = inventory.indexes.objects_by_name("", "Namespace", "") or {}
    labels = {**labels_of(namespaces.get(namespace, {})), **own_labels}

    texts = [cluster]
    texts += [text for key, text in labels.items() if key.split("/")[-1] in _ENVIRONMENT_LABELS]
    # A top-level domain such as .dev says nothing.
    texts += [host.rpartition(".")[0] for host in _hosts(inventory, namespace)]
    return set(_TEST_ENVIRONMENT.findall(" ".join(texts).lower()))


def _hosts(inventory: Inventory, namespace: str) -> Iterator[str]:
    for group, kind in (("networking.k8s.io", "Ingress"), (GATEWAY_API, "HTTPRoute")):
        routes = inventory.indexes.objects_by_name(group, kind, namespace) or {}
        for route in routes.values():
            yield from (host for host, _ in route_references(route) if host)


def _images(workload: Workload) -> set[str]:
    """Returns the last part of each image name, since each region can have a registry of its own."""
    return {container.get("image", "").split("/")[-1] for container in workload.containers}
