"""The base of federation engines that have a hub: a cluster whose objects say what each member gets.

A system says which objects to create on the hub. This class creates them, and the trial's namespace in each member, so
that the run owns and journals everything that a trial touches.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar, Literal

from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated
from pytest_k8sha.core.kubernetes.conditions import conditions_of
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.experiments.federation.engines import ClusterOverride, FederationEngine, put, take
from pytest_k8sha.experiments.federation.plan import Plan

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

Feature = Literal["weights", "discovery"]


@dataclass(frozen=True)
class Placement:
    """Where objects go. Clusters have their names in the fleet."""

    clusters: Sequence[str]
    overrides: Sequence[ClusterOverride] = ()
    weights: Mapping[str, int] | None = None
    """Divides the replicas of a Deployment, and moves them if a cluster is lost. Otherwise each cluster has all."""
    importers: Sequence[str] = ()
    """The clusters that get the endpoints of a Service."""

    def patch(self, manifest: Object, cluster: str) -> list[tuple[str, object]]:
        """Returns the JSON pointer and the value of each override of an object in a cluster."""
        patch = []
        for override in self.overrides:
            if override.cluster == cluster and override.key == Key.of(manifest):
                # The escapes of a JSON pointer (RFC 6901).
                steps = [step.replace("~", "~0").replace("/", "~1") for step in override.path]
                pointer = "".join(f"/{step}" for step in steps)
                patch.append((pointer, override.value))
        return patch


class HubEngine(ABC):
    """A `FederationEngine` for the fleet's hub, which is not one of its members. It handles one namespace at a time.

    Declare the subclass with ``Lazy("FederationEngine", ".federation_engines:FEDERATION_ENGINES")``::

        class ExampleEngine(HubEngine):
            name = "example"
            hub_resource = "bundles.fleet.example.com"

            def render(self, objects, placement):
                clusters = [self.id_of(name) for name in placement.clusters]
                bundle = {
                    "apiVersion": "fleet.example.com/v1",
                    "kind": "Bundle",
                    "metadata": {"name": "objects", "namespace": self.namespace},
                    "spec": {"objects": list(objects), "clusters": clusters},
                }
                return [bundle]

        FEDERATION_ENGINES = [ExampleEngine]
    """

    name: str
    marks: tuple[str, ...] = ()
    hub_resource: ClassVar[str]
    """A resource that only the hub serves, as PLURAL.GROUP."""
    unsupported: ClassVar[Mapping[Feature, str]] = {}
    """The reason for each feature that the engine does not have."""
    failover_remedy: ClassVar[str] = ""
    resync_period: ClassVar[float] = 0.0
    """The most seconds that the engine takes to notice drift, if no setting can shorten that."""

    def __init__(self, clusters: Mapping[str, ConnectedCluster]) -> None:
        self.clusters = dict(clusters)
        self.plan = Plan()
        self.namespace = ""
        self._setup: list[Object] = []
        self._applied: list[Object] = []

    @abstractmethod
    def render(self, objects: Sequence[Object], placement: Placement) -> list[Object]:
        """Returns the hub's objects, in the order in which to apply them. ``objects`` are in `namespace`."""

    def render_namespace(self, namespace: Object) -> list[Object]:  # noqa: ARG002 - for subclasses
        """Returns what the hub needs once for a namespace."""
        return []

    def registered(self) -> Iterable[str] | None:
        """Returns the names of the members on the hub; None if only Secrets have them."""
        return None

    def status_objects(self) -> list[Object]:
        """Returns the hub's objects whose conditions report on the last request."""
        return [obj for manifest in self._applied if (obj := self._find(manifest))]

    def render_rebalance(self, workload: Object) -> list[Object]:  # noqa: ARG002 - for subclasses
        """Returns the objects that ask for the weights to be applied again, unless the engine does that by itself."""
        return []

    def untracked(self, cluster: str) -> str:  # noqa: ARG002 - for subclasses
        """Says why the engine may still apply the last request to a member again, although that has it. Else empty."""
        return ""

    def require(self, feature: Feature) -> None:
        """Raises `NotEvaluated` if the engine does not have a feature."""
        if feature in self.unsupported:
            raise NotEvaluated(
                f"the engine {self.name} cannot take this trial: {self.unsupported[feature]}"
            )

    @cached_property
    def hub(self) -> ConnectedCluster:
        """The cluster that holds the engine's objects. Raises `NotEvaluated` unless exactly one can be the hub."""
        names = [self.plan.hub] if self.plan.hub else list(self.clusters)
        if self.plan.hub and self.plan.hub not in self.clusters:
            raise Inconclusive(f"the hub {self.plan.hub} is unavailable")

        hubs = [
            name
            for name in names
            if not self.clusters[name].capabilities.missing([f"kind:{self.hub_resource}"])
        ]
        if len(hubs) != 1:
            servers = f"{len(hubs)} of {', '.join(names)} serve {self.hub_resource}"
            remedy = "add the hub to the fleet, and name it under `hub` in the federation plan"
            raise NotEvaluated(
                f"the engine {self.name} needs one hub, and {servers}", remedy=remedy
            )
        return self.clusters[hubs[0]]

    def id_of(self, cluster: str) -> str:
        """Returns the name that the hub has for a cluster of the fleet."""
        return self.plan.ids.get(cluster, cluster)

    def members(self) -> Sequence[str]:
        registered = self.registered()
        ids = None if registered is None else set(registered)
        return [
            name
            for name in members_of(self, self.clusters)
            if ids is None or self.id_of(name) in ids
        ]

    def apply(self, objects: Sequence[Object], overrides: Sequence[ClusterOverride] = ()) -> None:
        self.distribute(objects, Placement(self.members(), overrides))

    def distribute(self, objects: Sequence[Object], placement: Placement) -> None:
        """Replaces the last request. The first object is the Namespace of the others."""
        namespace, *contents = objects
        if namespace["metadata"]["name"] != self.namespace:
            self.namespace = namespace["metadata"]["name"]
            for cluster in members_of(self, self.clusters).values():
                put(cluster, [namespace])
            self._create(self.render_namespace(namespace), self._setup)

        manifests = self.render(contents, placement)
        keys = {Key.of(manifest) for manifest in manifests}
        self._create(manifests, self._applied)
        take(self.hub, [manifest for manifest in self._applied if Key.of(manifest) not in keys])
        self._applied = manifests

    def rebalance(self, workload: Object) -> None:
        """Asks the engine to divide the replicas of a workload by the weights again."""
        self._create(self.render_rebalance(workload), self._applied)

    def status(self) -> Mapping[str, str]:
        problems: list[str] = []
        try:
            for obj in self.status_objects():
                problems += _failed_conditions(obj)
        except K8shaError as error:
            problems = [f"its status cannot be read: {error}"]
        return dict.fromkeys(self.clusters, "; ".join(problems))

    def remove(self, objects: Sequence[Object]) -> None:
        """Withdraws the last request. With a Namespace among ``objects``, also deletes the namespace everywhere."""
        namespaces = [obj for obj in objects if obj["kind"] == "Namespace"]
        manifests = self._applied
        self._applied = []
        if not namespaces:
            take(self.hub, manifests)
            return

        steps = [(self.hub, manifest) for manifest in reversed([*self._setup, *manifests])]
        steps += [(cluster, namespaces[0]) for cluster in members_of(self, self.clusters).values()]
        self._setup = []
        self.namespace = ""
        for cluster, manifest in steps:
            # The end of the run retries it from the journal, or reports it.
            with suppress(K8shaError):
                take(cluster, [manifest])

    def _find(self, manifest: Object) -> Object | None:
        key = Key.of(manifest)
        return self.hub.resource(manifest["apiVersion"], key.kind).find(key.name, key.namespace)

    def _create(self, manifests: Iterable[Object], created: list[Object]) -> None:
        """Applies objects to the hub, and adds the new ones to ``created``. Never takes over an existing object.

        Some engines read only their own namespaces. An object there is the run's, because it did not exist.
        """
        for manifest in manifests:
            key = Key.of(manifest)
            if key not in map(Key.of, created):
                if self._find(manifest) is not None:
                    raise Inconclusive(
                        f"{key} already exists on the hub {self.hub.name}, and is left alone"
                    )

                if key.namespace not in {"", self.namespace}:
                    plural = self.hub.resource(manifest["apiVersion"], key.kind).kind.plural
                    self.hub.guard.own.add((key.group, plural, key.place))
                created.append(manifest)
            put(self.hub, [manifest])


def members_of(
    engine: FederationEngine, fleet: Mapping[str, ConnectedCluster]
) -> dict[str, ConnectedCluster]:
    """Returns the clusters that should get an engine's objects: all but its hub."""
    hub = engine.hub.name if isinstance(engine, HubEngine) else ""
    return {name: cluster for name, cluster in fleet.items() if name != hub}


def hub_object(api_version: str, kind: str, name: str, namespace: str, spec: Object) -> Object:
    """Returns an object with a ``spec``. ``namespace`` is empty for a cluster-scoped kind."""
    metadata = {"name": name, "namespace": namespace} if namespace else {"name": name}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}


def _failed_conditions(obj: Object) -> Iterator[str]:
    """Describes each condition of an object that reports a problem."""
    for condition in conditions_of(obj):
        # Most conditions should be true, but those that name a problem should not.
        names_problem = any(word in condition["type"] for word in ("Error", "Stalled", "Degraded"))
        is_true = condition["status"] == "True"
        if is_true == names_problem:
            reason = redact_text(condition.get("message")) or condition.get("reason")
            yield f"{Key.of(obj)}: {condition['type']} is {condition['status']}: {reason}"
