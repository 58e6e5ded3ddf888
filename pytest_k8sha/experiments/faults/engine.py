"""The protocol of a chaos engine, which resolves targets, injects a fault, observes its effect and undoes it.

The built-in engines use the cluster's provider. An outside engine registers in `CHAOS_ENGINES`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.providers.base import Address
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec, ManifestFormat


@dataclass(frozen=True, order=True)
class Target:
    """The target of a fault: a pod, a node, or a component of a control plane member.

    ``uid`` is the UID of the API object, if there is one. A later object with the same name is a different target.
    """

    kind: str
    name: str
    namespace: str = ""
    uid: str = ""
    member: int = -1
    """The index of the control plane member, from 0. For other targets, -1."""

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef(
            self.kind, self.name, self.namespace, "v1" if self.kind in {"Pod", "Node"} else ""
        )

    def __str__(self) -> str:
        if self.namespace:
            return f"{self.kind} {self.namespace}/{self.name}"
        return f"{self.kind} {self.name}"


@dataclass(frozen=True)
class Candidates:
    """The targets that an experiment can choose from.

    ``targets`` match the selection. ``population`` is the total against which the blast radius is computed (all running
    pods of the namespaces, all nodes, or all members). ``counted`` names its unit, such as ``etcd members``.
    """

    targets: tuple[Target, ...]
    population: int
    counted: str
    instead: str = ""
    """If nothing matches: a message that names the missing object and lists the existing ones."""
    beside: tuple[Target, ...] = ()
    """Objects that are modified without being targets, such as the other side of a partition."""
    notes: Mapping[str, str] = field(default_factory=dict)
    """Additional notes for the report, by keyword."""


@dataclass(frozen=True)
class Observation:
    """A measurement. ``holds`` is None if nothing could be measured. ``seen`` describes the result or the failure.

    For example, ``Observation(holds=False, seen="Node worker-1 is Ready")``.
    """

    holds: bool | None
    seen: str
    blocked: bool = field(default=False, kw_only=True)
    """The cluster's configuration prevents the fault, so waiting for it is pointless."""

    def __bool__(self) -> bool:
        """Raises TypeError, because a truth test would confuse *false* with *not measured*."""
        raise TypeError("an observation is not true or false; test its `holds` attribute")

    @classmethod
    def all_of(cls, seen: Sequence[Observation]) -> Observation:
        """Returns the first unknown observation, else the first false one, else one that combines them all."""
        for verdict in (None, False):
            for observation in seen:
                if observation.holds is verdict:
                    return observation
        return cls(bool(seen) or None, "; ".join(observation.seen for observation in seen))


@dataclass(frozen=True)
class Plan:
    """An experiment spec with its targets resolved and pinned. Selectors are not evaluated again."""

    order: ExperimentSpec
    targets: tuple[Target, ...]
    notes: Mapping[str, str] = field(default_factory=dict)
    """The predictions of the preflight check, by risk."""

    @property
    def names(self) -> str:
        return ", ".join(map(str, self.targets))

    def undo_each(self, undo: Callable[[Target], object]) -> None:
        """Calls ``undo`` for every target, also after one has failed. Raises `EnvironmentFailure` with all failures."""
        failures = []
        for target in self.targets:
            try:
                undo(target)
            except K8shaError as error:
                failures.append(f"{target}: {error}")

        if failures:
            raise EnvironmentFailure("; ".join(failures))


class ChaosEngine(Protocol):
    """Injects one family of faults into one cluster. `Experiment` calls its methods in this order::

        candidates = engine.resolve(spec)
        engine.risks(spec, candidates.targets)
        plan = Plan(spec, candidates.targets)
        engine.steady(spec)  # until it holds
        try:
            engine.inject(plan)
            engine.observe(plan)  # until it holds, and again before the recovery if the fault `lasts`
        finally:
            engine.recover(plan)
        engine.steady(spec)  # until it holds

    Every method may raise `K8shaError`. ``inject`` journals the undo action before it injects the fault, so that
    `k8sha recover` can undo it after SIGKILL. ``recover`` is idempotent, and is also called if ``inject`` failed.
    """

    name: str

    def resolve(self, order: ExperimentSpec) -> Candidates:
        """Returns the targets that currently match the spec. Changes nothing."""

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:
        """Describes the consequences for the chosen targets, by risk (`experiments.faults.spec.RULES`). Changes
        nothing."""

    def steady(self, order: ExperimentSpec) -> Observation:
        """Whether the targets are in their steady state, which is required before and after a fault."""

    def inject(self, plan: Plan) -> tuple[float, float] | None:
        """Starts the fault on the targets of the plan. Need not wait for its effect.

        May return the monotonic times between which the fault began, if it knows them better than the call's duration.
        """

    def observe(self, plan: Plan) -> Observation:
        """Whether the fault is in effect. Measure this at each target; do not rely on a controller's status."""

    def lasts(self, plan: Plan) -> bool:
        """Whether the fault persists until `recover`. A network partition does; a killed pod is replaced at once."""

    def recover(self, plan: Plan) -> str | None:
        """Undoes the fault, or raises if it cannot. May return a description of the steps."""


class Partitioner(Protocol):
    """Drops the packets of pods. Every method may raise `K8shaError`."""

    def partition(self, pod: Object, addresses: Sequence[Address]) -> None:
        """Journals the fault, then drops the packets between the pod and the addresses, in both directions."""

    def reaches(self, pod: Object, addresses: Sequence[Address]) -> list[Address]:
        """Returns the addresses that answer a TCP connection from the pod. A refusal is an answer."""

    def rejoin(self, pod: Object) -> None:
        """Undoes `partition`. Idempotent."""


@dataclass(frozen=True)
class PartitionBackend:
    """Partitions pods where the provider cannot.

    ``create`` returns None if the cluster lacks the system ``name``::

        def create(cluster):
            return ExamplePartitioner(cluster) if is_installed(cluster) else None

        PartitionBackend("Example Chaos", create)
    """

    name: str
    create: Callable[[ConnectedCluster], Partitioner | None]


@dataclass(frozen=True)
class ContainerKiller:
    """Kills containers where the provider cannot.

    ``kill`` gets the pod and the name of its container::

        def kill(cluster, pod, container):
            metadata = pod["metadata"]
            fault = {"metadata": {"generateName": "kill-"}, "spec": {"pod": metadata["name"], "container": container}}
            cluster.resource("chaos.example.com/v1", "Kill").create(fault, metadata["namespace"])

        ContainerKiller("Example Chaos", is_installed, kill)
    """

    name: str
    is_installed: Callable[[ConnectedCluster], bool]
    kill: Callable[[ConnectedCluster, Object, str], None]


@dataclass(frozen=True)
class ManifestEngine:
    """Registers the engine that runs the manifests of one API group. ``create`` is called once per experiment, with
    the cluster, and returns a `ChaosEngine`::

        ManifestEngine("chaos.example.com", ExampleEngine, ManifestFormat("Example Chaos", "chaos.example.com/v1"))
    """

    group: str
    create: Callable[[ConnectedCluster], ChaosEngine]
    manifest_format: ManifestFormat | None = None
    """Lets experiment files contain its manifests directly."""
    partition_backend: PartitionBackend | None = None
    container_killer: ContainerKiller | None = None
    _installer: Callable[..., None] | None = None
    """Installs the engine for a key of the cluster's spec. Only ``chaos_mesh`` has such a key."""


CHAOS_ENGINES: ExtensionPoint[ManifestEngine] = ExtensionPoint("ManifestEngine", ManifestEngine)
