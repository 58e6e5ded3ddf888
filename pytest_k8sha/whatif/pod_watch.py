"""Follows the scheduler's decisions in a copy."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import name_of, value_at

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.core.kubernetes.objects import Object

TIMEOUT = 120.0
"""Seconds to wait for one decision of a control plane component."""


class Decision(NamedTuple):
    """The node of a pod, or the scheduler's reason why it has none."""

    node: str
    message: str = ""


class PodWatch:
    """Watches pods in a thread, since the API server closes a watch that is read too slowly."""

    def __init__(self, pods: Resource) -> None:
        self._pods = pods
        self._changed = threading.Condition()
        self._decisions: dict[str, Decision] = {}
        self._deleted: list[str] = []
        self._ended = ""
        version = pods.client.get(pods.kind.path(), limit=1)["metadata"]["resourceVersion"]
        threading.Thread(
            target=self._run, args=(version,), name="k8sha-pod-watch", daemon=True
        ).start()

    def close(self, reason: str = "the watch was closed") -> None:
        with self._changed:
            self._ended = self._ended or reason
            self._changed.notify_all()

    def decision(self, name: str) -> Decision:
        """Waits until the pod is bound, or unschedulable even with preemption. Raises `Inconclusive`."""
        with self._changed:
            self._changed.wait_for(lambda: name in self._decisions or self._ended, TIMEOUT)
            if self._ended or name not in self._decisions:
                reason = self._ended or f"no answer in {TIMEOUT:.0f} s"
                raise Inconclusive(f"the scheduler of the copy did not decide on a pod: {reason}")
            return self._decisions[name]

    def deleted(self) -> list[str]:
        """The pods that were deleted since the last call."""
        with self._changed:
            names = self._deleted
            self._deleted = []
            for name in names:
                self._decisions.pop(name, None)
        return names

    def _run(self, version: str) -> None:
        try:
            while not self._ended:
                for event in self._pods.watch(timeout=5.0, version=version):
                    if event.type == "RELISTED":
                        self.close("the watch missed events")
                        return
                    version = event.object["metadata"]["resourceVersion"]
                    self._record(event.type, event.object)
        except (K8shaError, OSError) as error:
            self.close(str(error))

    def _record(self, change: str, pod: Object) -> None:
        name = name_of(pod)
        scheduled = condition(pod, "PodScheduled")
        # A pod with a nominated node is scheduled again once its victims are gone.
        is_preempting = bool(value_at(pod, "status.nominatedNodeName"))
        with self._changed:
            if change == "DELETED":
                self._deleted.append(name)
            elif node := pod["spec"].get("nodeName"):
                self._decisions[name] = Decision(node)
            elif scheduled.get("reason") == "Unschedulable" and not is_preempting:
                self._decisions[name] = Decision("", scheduled.get("message", ""))
            else:
                self._decisions.pop(name, None)
            self._changed.notify_all()
