"""What measures the effect of a fault, at the target and not at the engine that injects it.

A meter is asked twice: `Meter.before` takes what is normal, `Meter.look` says whether it is otherwise now. Where
nothing can be measured the observation is neither yes nor no, and the experiment inconclusive.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Literal, Protocol

from pytest_k8sha._wait import eventually
from pytest_k8sha.chaos.engine import Observation
from pytest_k8sha.errors import Inconclusive, RequestError, WaitTimeout

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from pytest_k8sha.fleet.cluster import Cluster

Object = dict[str, Any]


def effect_present(description: str) -> Observation:
    """The effect was measured."""
    return Observation(holds=True, seen=description)


def effect_absent(description: str) -> Observation:
    """What was measured is as before."""
    return Observation(holds=False, seen=description)


def effect_unknown(description: str) -> Observation:
    """Nothing could be measured."""
    return Observation(holds=None, seen=description)


def name_of(pod: Object) -> str:
    """``NAMESPACE/NAME``, by which pods are distinguished."""
    return f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"


STATISTICS = 40.0
"""Seconds for a kubelet to have looked twice at a pod that has just started."""


class Meter(Protocol):
    """Measures one effect at all targets of an experiment."""

    def before(self) -> None:
        """Takes what is normal. Raises `Inconclusive` when that cannot be had: then no effect could be seen later."""

    def look(self) -> Observation:
        """Whether the effect is felt at every target now."""


class TargetsMeter:
    """A meter that looks at each target by itself. A fault is felt when all feel it, and over when none does: one that
    has recovered says nothing of the others."""

    def looks(self) -> Iterable[tuple[str, Observation]]:
        """What is seen at each, by its name: that of a pod is ``NAMESPACE/NAME``."""
        raise NotImplementedError

    def look(self) -> Observation:
        observations = [observation for _, observation in self.looks()]
        return Observation.all_of(observations) if observations else effect_unknown("nothing was looked at")


def look_at_each(meter: Meter) -> list[tuple[str, Observation]]:
    """What a meter sees at each target now; one that does not tell them apart has a single answer, without a name."""
    return list(meter.looks()) if isinstance(meter, TargetsMeter) else [("", meter.look())]


class Identities:
    """Pods that are killed: the very pods, by their uids, are gone or going. ``count`` of them are enough where it is
    not known before which ones; without it all."""

    def __init__(self, cluster: Cluster, pods: Sequence[Object], count: int | None = None) -> None:
        self._cluster, self._pods = cluster, list(pods)
        self._count = len(self._pods) if count is None else count

    def before(self) -> None:
        """The uids are in the pods that were listed."""

    def look(self) -> Observation:
        left = []
        for pod in self._pods:
            meta = pod["metadata"]
            current = self._cluster.resource("v1", "Pod").find(meta["name"], meta["namespace"])
            if (
                current
                and current["metadata"]["uid"] == meta["uid"]
                and not current["metadata"].get("deletionTimestamp")
            ):
                left.append(name_of(pod))
        replaced = len(self._pods) - len(left)
        if not self._count:
            return effect_unknown("no pod was to be looked at")
        if replaced < self._count:
            return effect_absent(f"{', '.join(left)} run as before")
        return effect_present(f"{replaced} pods are gone, by their uids")


class Containers:
    """Containers that are killed: they run by another id, or stopped since. ``names`` empty means the first of each."""

    def __init__(self, cluster: Cluster, pods: Sequence[Object], names: Sequence[str] = ()) -> None:
        self._cluster, self._pods, self._names = cluster, list(pods), tuple(names)
        self._ids: dict[str, str] = {}

    def before(self) -> None:
        self._ids = {key: str(status.get("containerID", "")) for key, status in self._statuses()}
        if not all(self._ids.values()):
            raise Inconclusive(f"{', '.join(k for k, v in self._ids.items() if not v)} runs no container yet")

    def look(self) -> Observation:
        unchanged = []
        for key, status in self._statuses():
            died = status.get("state", {}).get("terminated") or status.get("state", {}).get("waiting")
            if not died and status.get("containerID") == self._ids.get(key):
                unchanged.append(key)
        if unchanged:
            return effect_absent(f"{', '.join(unchanged)} runs as before")
        if not self._ids:
            return effect_unknown("no container was to be looked at")
        return effect_present(f"{len(self._ids)} containers run by another id, or stopped")

    def _statuses(self) -> list[tuple[str, Object]]:
        current_statuses = []
        for pod in self._pods:
            meta = pod["metadata"]
            now = self._cluster.resource("v1", "Pod").find(meta["name"], meta["namespace"]) or {}
            container_names = self._names or (pod["spec"]["containers"][0]["name"],)
            statuses = {s["name"]: s for s in now.get("status", {}).get("containerStatuses") or []}
            current_statuses += [(f"{name_of(pod)}/{name}", statuses.get(name, {})) for name in container_names]
        return current_statuses


class Unready(TargetsMeter):
    """Pods that fail: they are not ready any more."""

    def __init__(self, cluster: Cluster, pods: Sequence[Object]) -> None:
        self._cluster, self._pods = cluster, list(pods)

    def before(self) -> None:
        ready = [name for name, is_ready in self._readiness() if not is_ready]
        if ready:
            raise Inconclusive(f"{', '.join(ready)} was not ready before the fault")

    def looks(self) -> Iterator[tuple[str, Observation]]:
        for name, is_ready in self._readiness():
            yield (
                name,
                effect_absent(f"{name} is ready as before") if is_ready else effect_present(f"{name} is not ready"),
            )

    def _readiness(self) -> list[tuple[str, bool]]:
        readiness = []
        for pod in self._pods:
            meta = pod["metadata"]
            now = self._cluster.resource("v1", "Pod").find(meta["name"], meta["namespace"]) or {}
            conditions = now.get("status", {}).get("conditions") or []
            ready = any(c.get("type") == "Ready" and c.get("status") == "True" for c in conditions)
            readiness.append((name_of(pod), ready))
        return readiness


class Usage(TargetsMeter):
    """CPU (cores) or memory (bytes) of pods, from the statistics of their kubelets: it rose by at least ``by``."""

    def __init__(self, cluster: Cluster, pods: Sequence[Object], resource: Literal["cpu", "memory"], by: float) -> None:
        self._cluster, self._what, self._by = cluster, resource, by
        self._uids = {p["metadata"]["uid"]: name_of(p) for p in pods}
        self._nodes = sorted({p["spec"].get("nodeName", "") for p in pods})
        self._normal: dict[str, float] = {}

    def before(self) -> None:
        def missing() -> list[str]:
            self._normal = self._read()
            return [name for uid, name in self._uids.items() if uid not in self._normal]

        try:
            eventually(
                missing,
                what="the kubelet's statistics",
                timeout=STATISTICS,
                interval=0.5,
                accept=lambda names: not names,
            )
        except WaitTimeout as error:
            raise Inconclusive(f"the kubelet has no statistics of its pods: {error.last}") from error

    def looks(self) -> Iterator[tuple[str, Observation]]:
        try:
            now = self._read()
        except RequestError as error:
            yield "", effect_unknown(f"the kubelet's statistics cannot be read: {error}")
            return
        unit, scale = ("cores", 1.0) if self._what == "cpu" else ("MiB", 2.0**20)
        for uid, name in self._uids.items():
            if uid not in now:
                yield name, effect_unknown(f"the kubelet has no statistics of {name} now")
                continue
            rose = now[uid] - self._normal[uid]
            description = (
                f"{self._what} of {name}: {now[uid] / scale:.2f} {unit}, and {self._normal[uid] / scale:.2f} before"
            )
            yield name, effect_present(description) if rose >= self._by else effect_absent(description)

    def _read(self) -> dict[str, float]:
        usage: dict[str, float] = {}
        for node in self._nodes:
            stats = self._cluster.client.request("GET", f"/api/v1/nodes/{node}/proxy/stats/summary", timeout=10.0)
            for pod in stats.get("pods") or []:
                uid = pod["podRef"]["uid"]
                if self._what == "cpu" and "usageNanoCores" in (pod.get("cpu") or {}):
                    usage[uid] = pod["cpu"]["usageNanoCores"] / 1e9
                elif self._what == "memory" and "workingSetBytes" in (pod.get("memory") or {}):
                    usage[uid] = float(pod["memory"]["workingSetBytes"])
        return usage


class Together(TargetsMeter):
    """Several effects that must all be felt."""

    def __init__(self, meters: Sequence[Meter]) -> None:
        self._meters = list(meters)

    def before(self) -> None:
        for meter in self._meters:
            meter.before()

    def looks(self) -> Iterator[tuple[str, Observation]]:
        for meter in self._meters:
            yield from look_at_each(meter)


class Gated:
    """An effect that counts only while ``gate`` says nothing: it says why the effect cannot be that of its fault."""

    def __init__(self, meter: Meter, gate: Callable[[], str]) -> None:
        self._meter, self._gate = meter, gate

    def before(self) -> None:
        self._meter.before()

    def look(self) -> Observation:
        why = self._gate()
        return effect_absent(why) if why else self._meter.look()


class SequentialMeter:
    """Several effects that need not be felt at the same time: each is, once."""

    def __init__(self, meters: Sequence[Meter]) -> None:
        self._meters = list(meters)
        self._felt: dict[int, Observation] = {}

    def before(self) -> None:
        self._felt.clear()
        for meter in self._meters:
            meter.before()

    def look(self) -> Observation:
        # All that are open are asked: their order is unknown, and an effect that went by does not come again.
        looks = {number: meter.look() for number, meter in enumerate(self._meters) if number not in self._felt}
        self._felt |= {number: observation for number, observation in looks.items() if observation.holds is True}
        for observation in looks.values():
            if observation.holds is not True:
                return Observation(
                    observation.holds, f"{observation.seen} (felt so far: {len(self._felt)} of {len(self._meters)})"
                )
        return (
            Observation.all_of(list(self._felt.values()))
            if self._felt
            else effect_unknown("nothing measures the effect")
        )
