"""Records when each pod of a namespace is ready and when it stops, on the clock of the requests."""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Self

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.experiments.probes.polling import Poller

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass
class PodTimes:
    """What has not happened has the time infinity."""

    pod: Object
    is_new: bool
    """Whether the step created it."""
    ready: list[tuple[float, float]] = field(default_factory=list)
    """The start and the end of each period in which it was an endpoint."""
    deleted: float = math.inf
    gone: float = math.inf

    @property
    def first_ready(self) -> float:
        return min((start for start, _ in self.ready), default=math.inf)

    def is_ready_within(self, start: float, end: float) -> bool:
        return any(first <= end and start <= last for first, last in self.ready)

    def note(self, pod: Object, *, is_gone: bool) -> None:
        now = clock.now()
        self.pod = pod
        if is_gone:
            self.gone = min(self.gone, now)
        if is_gone or is_being_deleted(pod):
            self.deleted = min(self.deleted, now)

        was_ready = self.is_ready_within(math.inf, math.inf)
        is_ready = is_serving(pod) and not is_gone
        if is_ready and not was_ready:
            self.ready.append((now, math.inf))
        elif was_ready and not is_ready:
            start, _ = self.ready.pop()
            self.ready.append((start, now))


class Timeline(Poller):
    """Records during a ``with`` block."""

    def __init__(self, pods: Resource, namespace: str) -> None:
        super().__init__("pod-times")
        self._pods = pods
        self._namespace = namespace
        self._times: dict[str, PodTimes] = {}
        self.problem = ""
        """Why it is incomplete."""

    @property
    def pods(self) -> list[PodTimes]:
        return list(self._times.values())

    def __enter__(self) -> Self:
        for pod in self._pods.list(self._namespace):
            self._note(pod, is_new=False)
        return super().__enter__()

    def look(self) -> float:
        try:
            for event in self._pods.watch(self._namespace, timeout=1.0):
                if event.type == "RELISTED":
                    self._note_all(event.object)
                else:
                    self._note(event.object, is_gone=event.type == "DELETED")
        except K8shaError as error:
            self.problem = f"the pods could not be watched: {error.problem}"
            return 1.0
        return 0.0

    def _note_all(self, pods: list[Object]) -> None:
        for pod in pods:
            self._note(pod)

        present = {pod["metadata"]["uid"] for pod in pods}
        for uid in self._times.keys() - present:
            self._note(self._times[uid].pod, is_gone=True)

    def _note(self, pod: Object, *, is_new: bool = True, is_gone: bool = False) -> None:
        times = self._times.setdefault(pod["metadata"]["uid"], PodTimes(pod, is_new))
        times.note(pod, is_gone=is_gone)
