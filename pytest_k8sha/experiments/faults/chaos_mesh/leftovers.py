"""Cleans up what a deleted Chaos Mesh experiment has left on pods.

Network, I/O and HTTP faults are stored in per-pod objects that the daemons reconcile. The experiment's entries are
removed from those, and the daemons must apply the change. Other faults are in the pod itself. A pod that is still
affected is replaced, which discards its network namespace and its processes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError, NotEvaluated, RequestError, WaitTimeout
from pytest_k8sha.core.kubernetes.conditions import is_observed
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.wait import await_no_problem, wait_at_most
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import API_VERSION
from pytest_k8sha.experiments.faults.chaos_mesh.recovery_steps import Gone, NotUndone, RecoverySteps
from pytest_k8sha.experiments.faults.engines.pods import evict

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.core.kubernetes.objects import Object


CHILDREN = {"NetworkChaos": "PodNetworkChaos", "IOChaos": "PodIOChaos", "HTTPChaos": "PodHttpChaos"}
"""The per-pod kind that holds the daemon's configuration for each experiment kind. Each entry names its source
experiment. Other kinds have no per-pod objects."""

DAEMON_TIMEOUT = 8.0
"""Seconds to wait for a daemon to reconcile its per-pod object."""

MAX_ANNOTATION_NAME = 63
"""The maximum length of an annotation name."""

STRATEGIC = "application/strategic-merge-patch+json"

REPLACEMENT_TIMEOUT = 90.0
"""Seconds to wait until a pod is gone, including its disruption budget and its grace period."""


@dataclass(frozen=True)
class MeshLeftovers:
    """The leftovers of one experiment, whose ``NAMESPACE/NAME`` is ``source``. Each step is added to ``steps``."""

    client: Client
    kind: str
    source: str
    steps: RecoverySteps

    def sweep(self, *, injected: bool = True, unrecovered: Collection[str] = ()) -> None:
        """Removes the experiment's entries from the per-pod objects. If ``injected`` is false, the fault was never
        injected, so this does not wait for the daemons: they cannot undo what they could not apply. ``unrecovered``
        are pods whose daemon must confirm the change even if the controller has already removed the entries.

        Raises `NotUndone` if the objects cannot be listed or a pod is still affected. The state of the nodes is then
        unknown.
        """
        child = CHILDREN.get(self.kind)
        if child is None:
            return

        began = self.steps.now
        try:
            resource = self.client.resource(API_VERSION, child)
            items = resource.list()
        except NotEvaluated:
            return  # this kind is not installed
        except RequestError as error:
            self.steps.add("sweep", began, f"{child} cannot be listed: {error}")
            raise NotUndone(
                f"{self.kind} {self.source} is gone, but its leftovers are unknown: {child} cannot be listed: {error}",
                remedy="allow this identity to list and patch them, then run `k8sha recover`",
            ) from error

        swept = [item for item in items if self._strip(resource, item)]
        if swept:
            names = ", ".join(f"{child} {_key(child_object['metadata'])}" for child_object in swept)
            self.steps.add("sweep", began, f"removed from {names}")

        # No daemon has ever reconciled an object without this status field.
        awaited = [
            child_object["metadata"]
            for child_object in items
            if child_object in swept or _key(child_object["metadata"]) in unrecovered
            if injected and "observedGeneration" in (child_object.get("status") or {})
        ]
        for key, why in self._wait_for_daemons(resource, awaited).items():
            self._replace(key, f"its daemon did not apply the change: {why}")

    def restore(self, pods: Iterable[str]) -> None:
        """Restores the original images of pods (``NAMESPACE/NAME``) after pod-failure. A controller that was killed
        between changing an image and recording it does not restore it (``controllers/chaosimpl/podchaos``)."""
        if self.kind != "PodChaos":
            return

        listed = self.client.resource("v1", "Pod")
        for key in pods:
            namespace, _, name = key.partition("/")
            began = self.steps.now
            pod = listed.find(name, namespace)
            patch = _original_images_patch(pod, self.source.partition("/")[2]) if pod else None
            if patch is None:
                continue

            with suppress(Gone):
                act = partial(listed.patch, name, patch, namespace, content_type=STRATEGIC)
                self.steps.change(f"Pod {key}", act)
            self.steps.add("restore", began, f"Pod {key} has its original images again")

    def replace(self, pods: Iterable[str], why: str) -> None:
        """Replaces pods (``NAMESPACE/NAME``) that may still be affected. Raises `NotUndone` with all that remain."""
        failures = []
        for pod in pods:
            try:
                self._replace(pod, why)
            except NotUndone as error:
                failures.append(str(error))

        if failures:
            raise NotUndone("; ".join(failures))

    def _strip(self, resource: Resource, item: Object) -> bool:
        """Removes this experiment's entries from an object, and returns whether it had any."""
        remaining = {}
        for name, entries in (item.get("spec") or {}).items():
            if isinstance(entries, list):
                kept = [
                    e
                    for e in entries
                    if not (isinstance(e, dict) and e.get("source") == self.source)
                ]
                if len(kept) != len(entries):
                    remaining[name] = kept

        if not remaining:
            return False

        meta = item["metadata"]
        patch = partial(resource.patch, meta["name"], {"spec": remaining}, meta["namespace"])
        with suppress(Gone):
            self.steps.change(f"{resource.kind.kind} {_key(meta)}", patch)
            return True
        return False

    def _wait_for_daemons(self, resource: Resource, swept: list[Object]) -> dict[str, str]:
        """Waits for the daemons to reconcile their objects. Returns the reason for each pod where that did not
        happen."""
        pending = {_key(meta): "it could not be read" for meta in swept}

        def look() -> bool:
            nonlocal pending
            pending = {
                _key(meta): why for meta in swept if (why := self._pending_reason(resource, meta))
            }
            return not pending

        goal = f"the daemons reconcile their {resource.kind.kind}"
        wait_at_most(look, goal=goal, timeout=DAEMON_TIMEOUT * self.steps.wait)
        return pending

    def _pending_reason(self, resource: Resource, meta: Object) -> str:
        """Explains why a daemon has not reconciled its object. Empty if it has, or if the pod is gone or uses the host
        network."""
        item = resource.find(meta["name"], meta["namespace"])
        if (
            item is None
            or self.client.resource("v1", "Pod").find(meta["name"], meta["namespace"]) is None
        ):
            return ""

        status = item.get("status") or {}
        failed = str(status.get("failedMessage") or "")
        if not is_observed(item):
            return "it has not reconciled the object yet"

        return "" if "hostNetwork" in failed else failed

    def _replace(self, key: str, why: str) -> None:
        """Removes a pod that its controller will recreate. A serving pod is evicted, which respects its budget. Any
        other pod is deleted, because no budget counts it as healthy."""
        began = self.steps.now
        pods = self.client.resource("v1", "Pod")
        namespace, _, name = key.partition("/")
        pod = pods.find(name, namespace)
        if pod is None:
            return

        uid = pod["metadata"]["uid"]
        if not controller(pod):
            raise self._not_replaced(key, f"{why}; no controller would recreate it")

        def remove() -> str:
            now = pods.find(name, namespace)
            if now is None or now["metadata"]["uid"] != uid:
                return ""
            if is_being_deleted(now):
                return "it is terminating"
            if not is_serving(now):
                pods.delete(name, namespace, uid=uid)
                return "deleted"

            try:
                evict(self.client, name, namespace, uid=uid)
            except ApiError as error:
                if error.status != 429:
                    raise
                return f"its PodDisruptionBudget blocks the eviction: {error.message}"
            return "evicted"

        try:
            await_no_problem(
                remove, goal=f"the pod {key} is gone", timeout=REPLACEMENT_TIMEOUT * self.steps.wait
            )
        except WaitTimeout as error:
            raise self._not_replaced(key, f"{why}; {error.last}") from error

        self.steps.add("replace", began, f"Pod {key} was replaced: {why}")

    def _not_replaced(self, key: str, why: str) -> NotUndone:
        problem = (
            f"{self.kind} {self.source} is gone, but the pod {key} may still be affected: {why}"
        )
        return NotUndone(problem, remedy=f"delete the pod {key}")


def _key(meta: Object) -> str:
    return f"{meta['namespace']}/{meta['name']}"


def _original_images_patch(pod: Object, name: str) -> Object | None:
    """Returns the patch that restores a pod's original images, or None if none was replaced. They are stored in
    annotations (``pkg/annotation``), keyed by experiment and container, or by container alone if that key is too
    long."""
    annotations = pod["metadata"].get("annotations") or {}
    containers = {}
    keys = []
    for field, container_type in (("containers", "normal"), ("initContainers", "init")):
        original = []
        for container in pod["spec"].get(field) or []:
            short = f"{container['name']}-{container_type}"
            key = f"chaos-mesh-{name}-pod-failure-{short}-image"
            key = key if len(key) <= MAX_ANNOTATION_NAME else short
            if key in annotations:
                keys.append(key)
                original.append({"name": container["name"], "image": annotations[key]})

        if original:
            containers[field] = original

    if not keys:
        return None

    return {"metadata": {"annotations": dict.fromkeys(keys)}, "spec": containers}
