"""The objects of a cluster, their owners, and for how long a state has lasted."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from itertools import product
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.listing.summaries import END_TIMES, SCHEDULE_LABELS
from pytest_k8sha.clusters.kube.simulated_nodes import is_simulated
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.conditions import conditions_of
from pytest_k8sha.core.kubernetes.objects import (
    annotations_of,
    group_of,
    is_being_deleted,
    labels_of,
    name_of,
    namespace_of,
    value_at,
)
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.storage import claims_of, storage_class_of
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.core.model import LABEL_RUN, ObjectRef
from pytest_k8sha.models.workloads.namespaces import has_own_name
from pytest_k8sha.models.workloads.starting import YOUNG
from pytest_k8sha.models.workloads.unmanaged_pods import runs_to_completion

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

GroupKind = tuple[str, str]

PROVEN = 10.0
"""The grace period, in seconds, of a symptom whose cause other objects prove."""
SIMULATED = 30.0
"""The grace period on simulated nodes, where no machine boots and no image is pulled."""
IN_PROGRESS = 900.0
"""The grace period of a state that is normal while a controller works."""

_MAX_OWNERS = 8
"""Owner references can form a cycle."""
_GENERATED = frozenset({"Pod", "ReplicaSet", "ReplicationController"})
_RUN = re.compile(
    r"(?!.*(Cron|Schedule|Scaled|Recurring))"
    r".*(Run|Job|Workflow|Backup|Restore|Request|Order|Migration|Upload|Download|Build)"
)
_PAUSE = re.compile(
    r"(.*[/.-])?(paused?|suspend(ed)?|hibernat(e|ed|ion)|stopped|shutdown|(pause|skip)-reconcil\w+)",
    re.IGNORECASE,
)


@dataclass
class ClusterState:
    """The objects that could be listed. Custom resources are `clusters.kube.listing.summaries`."""

    now: float
    objects: dict[GroupKind, list[Object]] = field(default_factory=dict)
    listed_at: dict[GroupKind, float] = field(default_factory=dict)
    """A cached list says nothing about the time since it was read."""
    namespaces: Collection[str] = ()
    """The selected namespaces; empty for all."""
    partial: set[GroupKind] = field(default_factory=set)
    """The kinds that were listed only in the selected namespaces."""
    unread: dict[str, str] = field(default_factory=dict)
    """The resources that may not be listed or were not copied, each with the reason."""
    errors: dict[str, str] = field(default_factory=dict)
    """The resources that the server failed to list, each with the error."""
    copied_at: float = 0.0
    """For a copy, the time of its snapshot."""
    may_get_node: Callable[[Object], bool] = field(default=lambda _: False)
    """Whether a node autoscaler may add a node for a pod spec."""
    omitted: dict[str, int] = field(default_factory=dict)
    """For a copy, how many unhealthy objects of its source it lacks, by their description."""
    _by_name: dict[GroupKind, dict[tuple[str, str], Object]] = field(default_factory=dict)

    def of_kind(self, group: str, kind: str) -> list[Object]:
        return self.objects.get((group, kind), [])

    def find(self, group: str, kind: str, name: str, namespace: str = "") -> Object | None:
        """Returns an object. ``namespace`` is ignored for a cluster-scoped kind."""
        if (group, kind) not in self._by_name:
            objects = self.of_kind(group, kind)
            self._by_name[group, kind] = {(namespace_of(o), name_of(o)): o for o in objects}

        index = self._by_name[group, kind]
        return index.get((namespace, name)) or index.get(("", name))

    def put(self, obj: Object) -> None:
        """Adds a cluster-scoped object, or updates the status of the one with its name."""
        key = (group_of(obj), obj["kind"])
        by_name = {name_of(other): other for other in self.of_kind(*key)}
        existing = by_name.get(name_of(obj), obj)
        by_name[name_of(obj)] = {**existing, "status": existing.get("status", {}) | obj["status"]}
        self.objects[key] = list(by_name.values())
        self._by_name.pop(key, None)

    def is_missing(self, group: str, kind: str, name: str, namespace: str = "") -> bool:
        """Whether an object is known not to exist."""
        if (group, kind) in self.partial and namespace not in self.namespaces:
            return False
        return (group, kind) in self.objects and not self.find(group, kind, name, namespace)

    def owners(self, obj: Object) -> Iterator[Object]:
        """Yields the chain of owners, the nearest first. One that was not read has only its kind and name."""
        for _ in range(_MAX_OWNERS):
            owner = self.owner_reference(obj)
            # The node of a static pod does not manage it.
            if not owner or owner["kind"] == "Node":
                return

            namespace = namespace_of(obj)
            known = self.find(group_of(owner), owner["kind"], owner["name"], namespace)
            obj = known or stand_in({**owner, "namespace": namespace})
            yield obj

    def owner_reference(self, obj: Object) -> Mapping[str, Any]:
        """Returns the reference to the owner of an object, or else to the schedule that a label of a run names.

        A backup usually has no owner, so that it is not deleted with its schedule.
        """
        owner = owner_of(obj)
        if owner or not is_run(obj):
            return owner

        names = [name for key, name in labels_of(obj).items() if key.endswith(SCHEDULE_LABELS)]
        for name, kind in product(names, ("Schedule", f"Scheduled{obj['kind']}")):
            schedule = self.find(group_of(obj), kind, name, namespace_of(obj))
            if schedule:
                uid = schedule["metadata"].get("uid")
                return {
                    "apiVersion": schedule["apiVersion"],
                    "kind": kind,
                    "name": name,
                    "uid": uid,
                }
        return {}

    def subject_of(self, obj: Object) -> ObjectRef:
        """Returns the object, or else its nearest owner, whose name stays the same from night to night."""
        for owner in self.owners(obj):
            if not (
                obj["kind"] in _GENERATED or is_run(obj) or obj["metadata"].get("generateName")
            ):
                break
            obj = owner

        prefix = obj["metadata"].get("generateName")
        name = f"{prefix}*" if prefix else name_of(obj)
        return ObjectRef(obj["kind"], name, namespace_of(obj), obj["apiVersion"])

    def is_selected(self, obj: Object) -> bool:
        """Whether an object is judged. Those of system namespaces are; those that k8sha creates are not."""
        namespace = name_of(obj) if is_namespace(obj) else namespace_of(obj)

        # A run does not wait until the namespaces of its tenants are gone.
        home = self.find("", "Namespace", namespace)
        if home and is_being_deleted(home) and LABEL_RUN in labels_of(home):
            return False

        if namespace and self.namespaces:
            return namespace in self.namespaces
        return not has_own_name(namespace or name_of(obj))

    def is_inactive(self, obj: Object) -> bool:
        """Whether an object is not meant to work: it or an owner is paused, scaled to 0 or being deleted."""
        namespace = self.find("", "Namespace", namespace_of(obj))
        chain = [obj, *self.owners(obj)]
        if any(is_being_deleted(item) for item in (*chain, namespace) if item):
            return True

        # Pausing a rollout or an operator does not stop the pods, which still have to serve.
        if obj["kind"] == "Pod" and not runs_to_completion(obj):
            return False
        return any(map(_is_paused, chain))

    def age(self, obj: Object, moment: float) -> float:
        """Returns the seconds from a moment until the object was read. What was copied does not get older."""
        if moment <= self.copied_at:
            return self.copied_at - moment
        return self.listed_at.get((group_of(obj), obj["kind"]), self.now) - moment

    def began_on_copy(self, moment: float) -> bool:
        return 0 < self.copied_at < moment

    @cached_property
    def is_simulated(self) -> bool:
        """Whether all nodes are simulated; for a copy, those of its source."""
        nodes = self.of_kind("", "Node")
        if self.copied_at:  # a copy adds the annotation of a simulated node
            nodes = [
                {**node, "metadata": {**node["metadata"], "annotations": {}}} for node in nodes
            ]
        return bool(nodes) and all(map(is_simulated, nodes))

    @property
    def grace(self) -> float:
        """The grace period of a failure whose cause is not proven."""
        return SIMULATED if self.is_simulated else YOUNG

    @property
    def infrastructure_grace(self) -> float:
        """The grace period of what waits for machines, disks or load balancers, or for a peak to end."""
        return SIMULATED if self.is_simulated else IN_PROGRESS

    @cached_property
    def pods_by_namespace(self) -> dict[str, list[Object]]:
        return grouped((namespace_of(pod), pod) for pod in self.of_kind("", "Pod"))

    @cached_property
    def classes_with_free_volumes(self) -> set[str]:
        volumes = self.of_kind("", "PersistentVolume")
        free = (volume for volume in volumes if value_at(volume, "status.phase") == "Available")
        return {storage_class_of(volume) for volume in free}

    def users_of(self, claim: Object) -> list[Object]:
        """Returns the pods that need a PersistentVolumeClaim."""
        return self._pods_by_claim.get((namespace_of(claim), name_of(claim)), [])

    @cached_property
    def _pods_by_claim(self) -> dict[tuple[str, str], list[Object]]:
        pods = (pod for pod in self.of_kind("", "Pod") if not is_terminated(pod))
        return grouped(((namespace_of(pod), name), pod) for pod in pods for name in claims_of(pod))


def stand_in(reference: Object) -> Object:
    """Returns an object with nothing but the kind and name of a reference."""
    metadata = {"name": reference["name"], "namespace": reference.get("namespace", "")}
    api_version = reference.get("apiVersion", "v1")
    return {"apiVersion": api_version, "kind": reference["kind"], "metadata": metadata}


def is_namespace(obj: Object) -> bool:
    """Cloud operators have custom kinds of the same name."""
    return (obj["apiVersion"], obj["kind"]) == ("v1", "Namespace")


def is_run(obj: Object) -> bool:
    """Whether an object stands for one execution, such as a Job or a backup, and stays as its record."""
    status = obj.get("status") or {}
    return any(key in status for key in END_TIMES) or bool(_RUN.fullmatch(obj["kind"]))


def created(obj: Object) -> float:
    return seconds_or_zero(obj["metadata"].get("creationTimestamp"))


def last_write(obj: Object, subresource: str = "") -> float:
    """Returns when an object, or its status, was last written; its creation if that is unknown."""
    entries = obj["metadata"].get("managedFields") or ()
    times = [e.get("time") for e in entries if e.get("subresource", "") == subresource]
    return max(map(seconds_or_zero, times), default=0.0) or created(obj)


def _is_paused(obj: Object) -> bool:
    spec = obj.get("spec") or {}
    if spec.get("replicas") == 0 or spec.get("running") is False or spec.get("enabled") is False:
        return True

    # Operators create some objects without an address, for the user to complete.
    if any(key.endswith("URL") and value == "" for key, value in spec.items()):
        return True

    switches = [key for key, value in spec.items() if value is True]
    switches += [
        k for k, value in annotations_of(obj).items() if value.lower() in {"true", "on", ""}
    ]
    switches.append(str(value_at(obj, "status.phase")))
    for condition in conditions_of(obj):
        if condition.get("status") == "True":
            switches.append(condition["type"].removeprefix("Reconciliation"))
    return any(map(_PAUSE.fullmatch, switches))
