"""Removes a Chaos Mesh experiment that deletion alone does not remove.

The controller removes the finalizer ``chaos-mesh/records`` once the fault is undone. An experiment that is deleted
before its injection is injected first. If that always fails, the object stays forever. Recovery therefore escalates:

    1. Delete the object.
    2. Annotate it, so that the controller reconciles it again.
    3. Remove its finalizer.
    4. Clean up or replace the affected pods (`pytest_k8sha.experiments.faults.chaos_mesh.leftovers`).

A step runs only if the previous one timed out while a controller was active. Each is reported with its duration. The
children of a Schedule or Workflow outlive it, so they are recovered separately.

The annotation ``cleanFinalizer: forced`` is not used. The controller reads it only if nothing has failed, and then only
removes the finalizer (``controllers/common/finalizers/controller.go``).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cleanup.undo_names import MESH
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, NotEvaluated, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.kubernetes.timestamps import parse_timestamp
from pytest_k8sha.core.wait import await_no_problem, eventually, wait_at_most
from pytest_k8sha.experiments.faults.chaos_mesh import controller_lease
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import (
    API_VERSION,
    NODE,
    POD_KINDS,
)
from pytest_k8sha.experiments.faults.chaos_mesh.leftovers import CHILDREN, MeshLeftovers
from pytest_k8sha.experiments.faults.chaos_mesh.recovery_steps import (
    CONTROLLER_TIMEOUT,
    Gone,
    NotUndone,
    RecoveryStep,
    RecoverySteps,
)
from pytest_k8sha.experiments.faults.chaos_mesh.status import Status
from pytest_k8sha.experiments.faults.terms import TOUCHED

if TYPE_CHECKING:
    from datetime import datetime

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.experiments.faults.chaos_mesh.manifest import MeshObject

PARENT_KINDS = ("Schedule", "Workflow")
TRACEABLE_KINDS = (*PARENT_KINDS, *CHILDREN, "PodChaos")
"""The kinds whose faults can be found in objects or pod specs, regardless of the controller's records. Other faults
exist only in the processes of the pods."""

CHILDREN_TIMEOUT = 120.0
"""Seconds to wait until the children of a Schedule or Workflow are gone."""

STEP_TIMEOUTS = {"delete": 10.0, "touch": 4.0, "finalizer": 5.0}
"""The timeout of each step, in seconds."""

TIMEOUT_PER_TARGET = 0.3
"""Additional seconds for each target, because the controller handles them serially."""

POLL_INTERVAL = 1.0
"""Seconds between polls of the controller and of the experiment's status."""

FAILED_INJECTION_TIMEOUTS = {"delete": 3.0, "touch": 2.0, "finalizer": 5.0}
"""The timeout of each step if the controller reported that the injection fails. The object then never goes away by
itself."""


@dataclass
class ForcedRecovery:
    """Undoes one experiment. ``client`` needs permission to delete and patch its kind.

    ``idle`` returns the reason why no controller is active, or an empty string. Time without a controller does not
    count towards timeouts.
    """

    client: Client
    kind: str
    namespace: str
    name: str
    uid: str = ""
    steps: RecoverySteps = field(default_factory=RecoverySteps)
    idle: Callable[[], str] = field(default=lambda: "")
    pods: tuple[str, ...] = ()
    """The ``NAMESPACE/NAME`` of the pods that may be affected. The object itself may list more."""
    leads: Callable[[], datetime | None] = field(default=lambda: None)
    """Returns the time at which the current controller became active, or None if that is unknown."""
    kinds: tuple[str, ...] = ()
    """The kinds of its possible children. Empty means any kind."""
    _seen: dict[str, Any] = field(default_factory=dict)
    """The object as it was before it was deleted."""
    _was_injected: bool = True
    _unrecovered_pods: tuple[str, ...] = ()
    """The pods that were not yet recovered when the finalizer was removed."""

    def force_recovery(self) -> list[RecoveryStep]:
        """Escalates until the experiment and its leftovers are gone. Idempotent.

        Raises `NotUndone` with all steps, or `TransportError` if the API server does not respond.
        """
        escalation = (
            ("delete", self._delete),
            ("touch", self._touch),
            ("finalizer", self._finalizer),
        )
        if not any(self._step(name, act) for name, act in escalation):
            steps = "; ".join(map(str, self.steps.done))
            remedy = "check the Chaos Mesh controller; its webhooks reject changes while it is down"
            raise NotUndone(f"{self} still exists: {steps}", remedy=remedy)

        if self.kind in PARENT_KINDS:
            timeout = CHILDREN_TIMEOUT * self.steps.wait
            eventually(
                self._recover_children,
                what=f"nothing of {self} is left",
                timeout=timeout,
                interval=0.2,
            )

        leftovers = MeshLeftovers(
            self.client, self.kind, f"{self.namespace}/{self.name}", self.steps
        )
        leftovers.sweep(injected=self._was_injected, unrecovered=self._unrecovered_pods)
        leftovers.restore(self.pods)
        if self.kind not in TRACEABLE_KINDS:
            leftovers.replace(self._unrecovered_pods, "the fault was not undone in it")

        leftovers.replace(
            self._unrecorded_pods(), "its controller terminated before it recorded the injection"
        )
        return self.steps.done

    def __str__(self) -> str:
        return f"{self.kind} {self.namespace}/{self.name}"

    def _unrecorded_pods(self) -> tuple[str, ...]:
        """Returns the pods in which a terminated controller may have injected the fault without recording it. Its
        successor undoes only recorded faults, and records are written after all targets are handled
        (``controllers/common/records``)."""
        if not self._seen or self.kind in TRACEABLE_KINDS:
            return ()

        since = self.leads()
        if since is None:
            return ()
        if parse_timestamp(self._seen["metadata"]["creationTimestamp"]) >= since:
            return ()  # the current controller has handled it from the start
        unrecorded = Status.of(self._seen).unwritten(self.pods, since)
        return tuple(pod for pod in unrecorded if pod not in self._unrecovered_pods)

    def _recover_children(self) -> bool:
        """Recovers the current children, and returns whether there were none. WorkflowNodes disappear after their
        faults do, but can restart a fault until then (``pkg/workflow/controllers/chaos_node_reconciler.go``)."""
        try:
            children = started(self.client, self.kind, self.namespace, self.name, self.kinds)
        except ApiError as error:
            if error.status != 403:
                raise
            problem = f"{self} is gone, but its child experiments may still be running: {error}"
            remedy = "allow this identity to list its child experiments, then run `k8sha recover`"
            raise NotUndone(problem, remedy=remedy) from error

        for kind, meta in children:
            if kind != NODE:
                child = self.client, kind, self.namespace, meta["name"], meta["uid"]
                ForcedRecovery(
                    *child, self.steps, self.idle, leads=self.leads, kinds=self.kinds
                ).force_recovery()
        return not children

    @property
    def _resource(self) -> Resource:
        return self.client.resource(API_VERSION, self.kind)

    def _find(self) -> dict[str, Any] | None:
        experiment = self._resource.find(self.name, self.namespace)
        if experiment is not None and self.uid and experiment["metadata"].get("uid") != self.uid:
            return None  # a different object with the same name
        return experiment

    def _step(self, name: str, act: Callable[[], str]) -> bool:
        """Runs one step, and returns whether the experiment is gone."""
        began = self.steps.now
        outcome = act()
        deleted = self._wait_for_step(name)
        if not deleted:
            status = self._status()
            outcome += f"; {status.describe()}" if status else ""
            deleted = status is None

        self.steps.add(name, began, f"{outcome}; gone" if deleted else outcome)
        return deleted

    def _wait_for_step(self, name: str) -> bool:
        """Whether the experiment disappears within the timeout of this step. The timeout restarts when a controller
        becomes active, because a killed controller is only noticed once its Lease is stale."""
        spent = 0.0
        controller_deadline = clock.Deadline(CONTROLLER_TIMEOUT * self.steps.wait)
        while True:
            if self._wait_for_controller() and not controller_deadline.passed:
                spent = 0.0

            status = self._status()
            if status is None:
                return True
            if not status.ever_injected and any(record.failures for record in status.records):
                timeout = FAILED_INJECTION_TIMEOUTS[name]  # the controller would retry forever
            else:
                timeout = STEP_TIMEOUTS[name] + TIMEOUT_PER_TARGET * len(status.records)

            if spent >= timeout:
                return False

            seconds = min(POLL_INTERVAL, timeout - spent) * self.steps.wait
            if wait_at_most(lambda: self._find() is None, goal=f"{self} is gone", timeout=seconds):
                return True
            spent += POLL_INTERVAL

    def _status(self) -> Status | None:
        experiment = self._find()
        return None if experiment is None else Status.of(experiment)

    def _wait_for_controller(self) -> bool:
        """Waits for an active controller, unless the experiment is gone. Returns whether it had to wait. Raises
        `NotUndone` on timeout."""

        def look() -> str:
            return self.idle() if self._find() is not None else ""

        if not look():
            return False

        try:
            timeout = CONTROLLER_TIMEOUT * self.steps.wait
            await_no_problem(
                look, goal="a Chaos Mesh controller is active", timeout=timeout, interval=0.5
            )
        except WaitTimeout as error:
            problem = f"{self} cannot be undone: {error}"
            raise NotUndone(
                problem, remedy="restore the Chaos Mesh controller, then run `k8sha recover`"
            ) from error
        return True

    def _delete(self) -> str:
        """Deletes the object, after recording it and the pods that it names. Returns what happened."""
        experiment = self._find()
        if experiment is None:
            return "it did not exist"

        self._seen = experiment
        selected = ((experiment.get("spec") or {}).get("selector") or {}).get("pods") or {}
        pinned = [f"{space}/{name}" for space, names in selected.items() for name in names]
        self.pods = tuple({*self.pods, *pinned})
        if is_being_deleted(experiment):
            return "it was already being deleted"

        with suppress(Gone):
            self.steps.change(
                str(self), lambda: self._resource.delete(self.name, self.namespace, uid=self.uid)
            )
        return "deleted"

    def _touch(self) -> str:
        stamp = {"metadata": {"annotations": {TOUCHED: str(clock.epoch())}}}
        return self._patched(stamp, "annotated, so that the controller reconciles it again")

    def _finalizer(self) -> str:
        """Removes the finalizers, after recording the pods that the controller has not recovered. Returns what
        happened."""
        status = self._status()
        if status is not None:
            self._unrecovered_pods = status.hurt
        # A network fault is injected in steps, and the first step may have succeeded.
        self._was_injected = status is None or status.ever_injected or self.kind == "NetworkChaos"
        return self._patched({"metadata": {"finalizers": None}}, "finalizers removed")

    def _patched(self, patch: dict[str, Any], outcome: str) -> str:
        try:
            self.steps.change(
                str(self), lambda: self._resource.patch(self.name, patch, self.namespace)
            )
        except Gone:
            return "it was already deleted"
        return outcome


def started(
    client: Client, kind: str, namespace: str, name: str, kinds: Collection[str] = ()
) -> list[tuple[str, dict[str, Any]]]:
    """Returns the kind and metadata of the experiments and WorkflowNodes that descend from a Schedule or Workflow. This
    works after the owner is deleted, because its name is unique. ``kinds`` limits the search."""
    listed: list[tuple[str, dict[str, Any]]] = []
    for child_kind in kinds or (*PARENT_KINDS, NODE, *POD_KINDS):
        with suppress(NotEvaluated):  # this kind is not installed
            items = client.resource(API_VERSION, child_kind).list(namespace)
            listed += [(child_kind, item["metadata"]) for item in items]

    # Each round adds one generation, so an owner comes before its children.
    owners = {(kind, name)}
    descendants: dict[str, tuple[str, dict[str, Any]]] = {}
    while True:
        generation = []
        for child_kind, metadata in listed:
            if metadata["uid"] not in descendants and _is_owned_by(metadata, owners):
                generation.append((child_kind, metadata))
        if not generation:
            return list(descendants.values())

        for child_kind, metadata in generation:
            owners.add((child_kind, metadata["name"]))
            descendants[metadata["uid"]] = (child_kind, metadata)


def _is_owned_by(metadata: Mapping[str, Any], owners: Collection[tuple[str, str]]) -> bool:
    references = metadata.get("ownerReferences") or []
    return any((owner.get("kind"), owner.get("name")) in owners for owner in references)


def undo_entry(mesh: MeshObject, name: str, pods: Collection[str] = ()) -> dict[str, Any]:
    """Returns the journal entry that `take_back` needs."""
    reference = {"kind": mesh.sent, "namespace": mesh.namespace, "name": name}
    return {"of": MESH, **reference, "pods": sorted(pods), "kinds": list(mesh.starts)}


def take_back(cluster: ConnectedCluster, undo_spec: Mapping[str, Any]) -> str:
    """The undo handler for Chaos Mesh. Returns the steps that it ran. Raises `NotUndone` or `TransportError`."""
    kind = str(undo_spec["kind"])
    namespace = str(undo_spec["namespace"])
    name = str(undo_spec["name"])
    pods = tuple(undo_spec.get("pods") or ())
    try:
        cluster.client.resource(API_VERSION, kind)
    except NotEvaluated:  # the cluster does not serve the kind
        return _recover_after_uninstall(cluster.client, kind, namespace, name, pods)

    idle = partial(controller_lease.release_stale_lease, cluster)
    leads = partial(controller_lease.leading_since, cluster)
    kinds = tuple(undo_spec.get("kinds") or ())
    recovery = ForcedRecovery(
        cluster.client, kind, namespace, name, idle=idle, pods=pods, leads=leads, kinds=kinds
    )
    return "; ".join(map(str, recovery.force_recovery()))


def _recover_after_uninstall(
    client: Client, kind: str, namespace: str, name: str, pods: tuple[str, ...]
) -> str:
    """Recovers pods after Chaos Mesh was uninstalled during a fault. That deletes its objects, but undoes nothing in
    the pods."""
    steps = RecoverySteps()
    leftovers = MeshLeftovers(client, kind, f"{namespace}/{name}", steps)
    leftovers.restore(pods)
    if kind != "PodChaos":
        leftovers.replace(pods, "Chaos Mesh was removed before it undid the fault")

    return "; ".join(["its CRD was deleted, together with all its objects", *map(str, steps.done)])
