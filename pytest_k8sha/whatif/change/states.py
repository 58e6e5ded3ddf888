"""The copy before and after a change."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.disruptions.updates import rollout
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.whatif import unread_resources
from pytest_k8sha.whatif.change.manifests import index
from pytest_k8sha.whatif.replicas import Replica, Source

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.network.rules import Rules
    from pytest_k8sha.whatif.bare_copy import UsedCopy
    from pytest_k8sha.whatif.change.pruning import Pruning


@dataclass
class State:
    """The objects of the copy at one time, and what is derived from them."""

    snapshot: ClusterSnapshot
    network: Rules
    rejections: dict[str, str] = field(default_factory=dict)
    """Why admission would reject a new pod, by workload."""

    @cached_property
    def objects(self) -> dict[Key, Object]:
        return index(self.snapshot)

    @cached_property
    def source(self) -> Source:
        return Source(self.snapshot)

    @cached_property
    def updates(self) -> dict[str, Finding]:
        """The result of AVL-WRK-006 for each workload."""
        return {finding.subject: finding for finding in rollout(self.source.inventory)}

    @cached_property
    def replicas(self) -> dict[str, list[Replica]]:
        """The pods of each workload, including DaemonSets."""
        replicas = self.source.replicas
        return grouped((r.owner, r) for r in replicas if r.workload or r.controller == "DaemonSet")


@dataclass
class Rehearsal:
    """All that was observed when a change was applied. ``after`` is ``before`` itself if nothing changed."""

    before: State
    after: State
    pruning: Pruning
    applied: list[Finding] = field(default_factory=list)
    """The findings about the writes and deletions themselves."""
    changed: set[Key] = field(default_factory=set)
    """The objects that were created or updated."""
    recreated: set[Key] = field(default_factory=set)
    """The objects that the deployment tool deletes and creates again."""
    custom_groups: set[str] = field(default_factory=set)
    """The API groups that CustomResourceDefinitions define."""
    data: dict[Key, Object] = field(default_factory=dict)
    """The Secrets and ConfigMaps with keys in the manifests, redacted."""
    custom_resources: list[Object] = field(default_factory=list, repr=False)
    """The unredacted manifests of the custom resources that may have changed, even if the copy could not store them."""
    stuck: dict[Key, str] = field(default_factory=dict)
    """The workloads whose rollout cannot finish, each with the reason."""
    preempted: set[str] = field(default_factory=set)
    """The uids of the pods that the scheduler preempted."""
    copy: UsedCopy | None = None
    """The changed copy, if it still runs."""
    changed_fields: dict[Key, list[str]] = field(default_factory=dict)
    """For each object that the manifests alter, a line for each field. No line has a secret value."""
    departures: dict[Key, str] = field(default_factory=dict)
    """The objects that leave their Helm release although the chart still has them, each with the reason."""

    def require(self, *resources: str) -> None:
        """Raises `Inconclusive` if one of these resources could not be read from the cluster."""
        unread_resources.require(self.before.snapshot, resources)
