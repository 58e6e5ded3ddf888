"""Meters measure the effect of a fault at its targets, independently of the engine that injects it.

`Meter.before` records a baseline, and `Meter.look` compares the current state with it. If nothing can be measured, the
observation is unknown and the experiment is inconclusive.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from operator import not_
from typing import TYPE_CHECKING, Literal, Protocol

from pytest_k8sha.core.errors import Inconclusive, RequestError, WaitTimeout
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.kubernetes.pod_status import container_statuses
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.engine import Observation

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object


def effect_present(description: str) -> Observation:
    """Returns an observation that the fault is in effect."""
    return Observation(holds=True, seen=description)


def effect_absent(description: str) -> Observation:
    """Returns an observation that nothing changed from the baseline."""
    return Observation(holds=False, seen=description)


def effect_unknown(description: str) -> Observation:
    """Returns an observation that nothing could be measured."""
    return Observation(holds=None, seen=description)


def name_of(pod: Object) -> str:
    """Returns the ``NAMESPACE/NAME`` of a pod."""
    return f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"


def _current(cluster: ConnectedCluster, pod: Object) -> Object:
    """Returns the pod that has this name now; empty if there is none."""
    return (
        cluster.resource("v1", "Pod").find(pod["metadata"]["name"], pod["metadata"]["namespace"])
        or {}
    )


STATS_TIMEOUT = 40.0
"""Seconds to wait until the kubelet has sampled a new pod twice."""


class Meter(Protocol):
    """Measures one effect at all targets of an experiment."""

    def before(self) -> None:
        """Records the baseline. Raises `Inconclusive` if it cannot, because no effect could be detected later."""

    def look(self) -> Observation:
        """Whether the fault is currently in effect at every target."""


class TargetsMeter:
    """A meter that observes each target separately. A fault is in effect when it affects all targets, and has ended
    when it affects none. One recovered target proves nothing about the others."""

    def looks(self) -> Iterable[tuple[str, Observation]]:
        """Returns the observation for each target, by name. A pod's name is ``NAMESPACE/NAME``."""
        raise NotImplementedError

    def look(self) -> Observation:
        observations = [observation for _, observation in self.looks()]
        if observations:
            return Observation.all_of(observations)
        return effect_unknown("no target was observed")


def look_at_each(meter: Meter) -> list[tuple[str, Observation]]:
    """Returns the current observation for each target. A meter that does not separate targets gives one unnamed
    entry."""
    if isinstance(meter, TargetsMeter):
        return list(meter.looks())
    return [("", meter.look())]


class Identities:
    """Checks by UID that killed pods are deleted or terminating. If the victims are not known in advance, ``count`` of
    the pods are enough. The default is all of them."""

    def __init__(
        self, cluster: ConnectedCluster, pods: Sequence[Object], count: int | None = None
    ) -> None:
        self._cluster = cluster
        self._pods = list(pods)
        self._count = len(self._pods) if count is None else count

    def before(self) -> None:
        """Does nothing: the listed pods already have their UIDs."""

    def look(self) -> Observation:
        surviving = []
        for pod in self._pods:
            current = _current(self._cluster, pod)
            if (
                current
                and current["metadata"]["uid"] == pod["metadata"]["uid"]
                and not is_being_deleted(current)
            ):
                surviving.append(name_of(pod))

        if not self._count:
            return effect_unknown("there is no pod to observe")

        replaced = len(self._pods) - len(surviving)
        if replaced < self._count:
            return effect_absent(f"{', '.join(surviving)} still running")

        return effect_present(f"{replaced} pods are gone (checked by UID)")


class Containers:
    """Checks that killed containers have stopped or have a new ID. Empty ``names`` means the first container of each
    pod."""

    def __init__(
        self, cluster: ConnectedCluster, pods: Sequence[Object], names: Sequence[str] = ()
    ) -> None:
        self._cluster = cluster
        self._pods = list(pods)
        self._names = tuple(names)
        self._ids: dict[str, str] = {}

    def before(self) -> None:
        self._ids = {key: str(status.get("containerID", "")) for key, status in self._statuses()}
        if not all(self._ids.values()):
            raise Inconclusive(
                f"{', '.join(k for k, v in self._ids.items() if not v)} has no running container yet"
            )

    def look(self) -> Observation:
        unchanged = []
        for key, status in self._statuses():
            state = status.get("state", {})
            died = state.get("terminated") or state.get("waiting")
            if not died and status.get("containerID") == self._ids.get(key):
                unchanged.append(key)

        if unchanged:
            return effect_absent(f"{', '.join(unchanged)} still running")
        if not self._ids:
            return effect_unknown("there is no container to observe")

        return effect_present(f"{len(self._ids)} containers were restarted or stopped")

    def _statuses(self) -> Iterator[tuple[str, Object]]:
        """Yields the current status of each target container, by ``NAMESPACE/POD/CONTAINER``; empty if it has none."""
        for pod in self._pods:
            statuses = {
                status["name"]: status
                for status in container_statuses(_current(self._cluster, pod))
            }
            for name in self._names or (pod["spec"]["containers"][0]["name"],):
                yield f"{name_of(pod)}/{name}", statuses.get(name, {})


class Unready(TargetsMeter):
    """Checks that failed pods are no longer ready."""

    def __init__(self, cluster: ConnectedCluster, pods: Sequence[Object]) -> None:
        self._cluster = cluster
        self._pods = list(pods)

    def before(self) -> None:
        not_ready = [name for name, ready in self._readiness() if not ready]
        if not_ready:
            raise Inconclusive(f"{', '.join(not_ready)} was not ready before the fault")

    def looks(self) -> Iterator[tuple[str, Observation]]:
        for name, ready in self._readiness():
            if ready:
                yield name, effect_absent(f"{name} is still ready")
            else:
                yield name, effect_present(f"{name} is not ready")

    def _readiness(self) -> list[tuple[str, bool]]:
        return [(name_of(pod), is_ready(_current(self._cluster, pod))) for pod in self._pods]


class Usage(TargetsMeter):
    """Checks in the kubelet's statistics that the CPU (cores) or memory (bytes) usage of pods rose by at least
    ``by``."""

    def __init__(
        self,
        cluster: ConnectedCluster,
        pods: Sequence[Object],
        resource: Literal["cpu", "memory"],
        by: float,
    ) -> None:
        self._cluster = cluster
        self._resource = resource
        self._by = by
        self._uids = {p["metadata"]["uid"]: name_of(p) for p in pods}
        self._nodes = sorted({p["spec"].get("nodeName", "") for p in pods})
        self._baseline: dict[str, float] = {}

    def before(self) -> None:
        def missing() -> list[str]:
            self._baseline = self._read()
            return [name for uid, name in self._uids.items() if uid not in self._baseline]

        try:
            eventually(
                missing,
                what="the kubelet's statistics",
                timeout=STATS_TIMEOUT,
                interval=0.5,
                accept=not_,
            )
        except WaitTimeout as error:
            raise Inconclusive(
                f"the kubelet has no statistics for its pods: {error.last}"
            ) from error

    def looks(self) -> Iterator[tuple[str, Observation]]:
        try:
            current = self._read()
        except RequestError as error:
            yield "", effect_unknown(f"the kubelet's statistics cannot be read: {error}")
            return

        unit, scale = ("cores", 1.0) if self._resource == "cpu" else ("MiB", 2.0**20)
        for uid, name in self._uids.items():
            if uid not in current:
                yield name, effect_unknown(f"the kubelet currently has no statistics for {name}")
                continue

            usage = current[uid]
            baseline = self._baseline[uid]
            amounts = f"{usage / scale:.2f} {unit}, {baseline / scale:.2f} before the fault"
            description = f"{self._resource} of {name}: {amounts}"
            if usage - baseline >= self._by:
                yield name, effect_present(description)
            else:
                yield name, effect_absent(description)

    def _read(self) -> dict[str, float]:
        """Returns the current usage of each pod on the targets' nodes, in cores or bytes, by UID."""
        key, scale = (
            ("usageNanoCores", 1e9) if self._resource == "cpu" else ("workingSetBytes", 1.0)
        )
        usage: dict[str, float] = {}
        for node in self._nodes:
            stats = self._cluster.client.request(
                "GET", f"/api/v1/nodes/{node}/proxy/stats/summary", timeout=10.0
            )
            for pod in stats.get("pods") or []:
                if key in (pod.get(self._resource) or {}):
                    usage[pod["podRef"]["uid"]] = pod[self._resource][key] / scale
        return usage


class Together(TargetsMeter):
    """Combines effects that must all be present at the same time."""

    def __init__(self, meters: Sequence[Meter]) -> None:
        self._meters = list(meters)

    def before(self) -> None:
        for meter in self._meters:
            meter.before()

    def looks(self) -> Iterator[tuple[str, Observation]]:
        for meter in self._meters:
            yield from look_at_each(meter)


class Gated:
    """Counts an effect only while ``gate`` returns an empty string. Otherwise that string explains why the fault cannot
    be the cause."""

    def __init__(self, meter: Meter, gate: Callable[[], str]) -> None:
        self._meter = meter
        self._gate = gate

    def before(self) -> None:
        self._meter.before()

    def look(self) -> Observation:
        reason = self._gate()
        return effect_absent(reason) if reason else self._meter.look()


class SequentialMeter:
    """Combines effects that must each be observed once, not necessarily at the same time."""

    def __init__(self, meters: Sequence[Meter]) -> None:
        self._meters = list(meters)
        self._observed: dict[int, Observation] = {}

    def before(self) -> None:
        self._observed.clear()
        for meter in self._meters:
            meter.before()

    def look(self) -> Observation:
        # Poll all pending meters: their order is unknown, and a missed effect does not recur.
        pending = {
            number: meter.look()
            for number, meter in enumerate(self._meters)
            if number not in self._observed
        }
        self._observed |= {
            number: observation
            for number, observation in pending.items()
            if observation.holds is True
        }
        for observation in pending.values():
            if observation.holds is not True:
                progress = f"observed so far: {len(self._observed)} of {len(self._meters)}"
                return Observation(observation.holds, f"{observation.seen} ({progress})")

        if not self._observed:
            return effect_unknown("nothing measures the effect")

        return Observation.all_of(list(self._observed.values()))
