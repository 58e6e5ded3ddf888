"""The chaos engine for Chaos Mesh."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters import undo
from pytest_k8sha.extension import (
    Inconclusive,
    UsageError,
    annotations_of,
    eventually,
    is_being_deleted,
    nonce,
)
from pytest_k8sha.faults.chaos import preflight
from pytest_k8sha.faults.chaos.effects.meters import (
    Gated,
    SequentialMeter,
    Together,
    effect_absent,
    effect_unknown,
    look_at_each,
    name_of,
)
from pytest_k8sha.faults.chaos.engine import Candidates, Observation, Plan, Target
from pytest_k8sha.rules.workloads.model import is_ready
from pytest_k8sha.rules.workloads.namespaces import is_system
from pytest_k8sha.systems.chaos_mesh import controller_lease, effects, install
from pytest_k8sha.systems.chaos_mesh.embedded_experiments import API_VERSION, Part
from pytest_k8sha.systems.chaos_mesh.forced_recovery import ForcedRecovery, started, undo_entry
from pytest_k8sha.systems.chaos_mesh.leftovers import CHILDREN
from pytest_k8sha.systems.chaos_mesh.manifest import HOSTS, MeshObject
from pytest_k8sha.systems.chaos_mesh.recovery_steps import RecoveryStep, RecoverySteps
from pytest_k8sha.systems.chaos_mesh.selection import Selection
from pytest_k8sha.systems.chaos_mesh.status import Status

if TYPE_CHECKING:
    from pytest_k8sha.extension import Cluster, Object
    from pytest_k8sha.faults.chaos.effects.meters import Meter
    from pytest_k8sha.faults.chaos.spec import ExperimentSpec


PAUSED = "experiment.chaos-mesh.org/pause"
ABORTED = "workflow.chaos-mesh.org/abort"
"""The annotation that aborts a Workflow. A StatusCheck with ``abortWithStatusCheck`` also sets it."""


class ChaosMesh:
    """Runs Chaos Mesh experiments on one cluster, one at a time per instance.

    ``meter`` replaces the built-in meter, or supplies one for a kind that has none (see
    `pytest_k8sha.systems.chaos_mesh.effects`). ``tell`` is called with each recovery step.
    """

    name = "Chaos Mesh"

    def __init__(
        self,
        cluster: Cluster,
        *,
        meter: Meter | None = None,
        tell: Callable[[RecoveryStep], None] | None = None,
    ) -> None:
        self._cluster = cluster
        self._meter = meter
        self._on_step = tell
        self._pods: dict[str, Object] = {}
        self._found: list[tuple[Part, list[Object]]] = []
        self._matching: list[list[Object]] = []
        self._peers: dict[int, list[Object]] = {}
        self._serving: Mapping[str, int] = {}
        """The number of serving pods in each targeted workload when the targets were resolved."""
        self._daemons: frozenset[str] = frozenset()
        self._active_meter: Meter | None = None
        self._lasting: list[tuple[Meter, list[Object]]] = []
        """The meters of the faults that must be undone, each with the affected pods."""
        self._made: tuple[str, str, str, str] | None = None
        self._child_kinds: tuple[str, ...] = ()
        """The kinds of the child objects that the experiment may create."""
        self._entry = 0
        self._recovered = False
        self.rungs: list[RecoveryStep] = []

    def resolve(self, order: ExperimentSpec) -> Candidates:
        """Returns the pods that the manifest's selectors match. The seed decides which of them the mode picks."""
        mesh = MeshObject.of(order)
        selections = [(part, Selection.of(part.spec, mesh.namespace)) for part in mesh.parts]
        unknown_fields = sorted({name for _, selection in selections for name in selection.unknown})
        if unknown_fields:
            problem = f"{mesh.order.name}: its selector has unsupported fields, so its targets cannot be determined"
            raise UsageError(problem, value=", ".join(unknown_fields))

        peers = {
            n: Selection.of(p.far, mesh.namespace)
            for n, p in enumerate(mesh.parts)
            if p.far is not None
        }
        namespaces = {space for _, selection in selections for space in selection.namespaces}
        per_pod_kinds = {CHILDREN[part.kind] for part in mesh.parts if part.kind in CHILDREN}
        peer_namespaces = {
            space for selection in peers.values() for space in selection.namespaces
        } - namespaces
        spaces = namespaces | peer_namespaces
        installation = install.usable(
            self._cluster,
            mesh.order.name,
            mesh.sent,
            mesh.namespace,
            spaces,
            per_pod_kinds,
            mesh.starts,
        )
        self._daemons = installation.daemons
        listed = self._cluster.resource("v1", "Pod")
        pods = [p for space in sorted(namespaces) for p in listed.list(space)]
        peer_pods = [*pods, *(p for space in sorted(peer_namespaces) for p in listed.list(space))]
        by_node = any(s.by_node for s in (*peers.values(), *(s for _, s in selections)))
        nodes = self._cluster.resource("v1", "Node").list() if by_node else []
        seed = mesh.order.spec.seed
        self._matching = [selection.fitting(pods, nodes) for _, selection in selections]
        self._found = [
            (p, s.taken(fitting, seed))
            for (p, s), fitting in zip(selections, self._matching, strict=True)
        ]
        self._peers = {
            n: selection.taken(selection.fitting(peer_pods, nodes), seed)
            for n, selection in peers.items()
        }
        self._recovered = False
        chosen = {name_of(pod): pod for _, selected in self._found for pod in selected}
        self._pods = {name_of(pod): pod for pod in pods}
        hit = {
            preflight.workload_key(p)
            for (part, selected), matching in zip(self._found, self._matching, strict=True)
            for p in (selected if part.stable else matching)
        }
        self._serving = preflight.serving(p for p in pods if preflight.workload_key(p) in hit)
        owners = {preflight.owner_of(pod) for pod in chosen.values()}
        siblings = [
            pod
            for pod in pods
            if name_of(pod) in chosen or preflight.owner_of(pod) in owners - {""}
        ]
        return Candidates(
            targets=tuple(preflight.pod_target(pod) for pod in chosen.values()),
            population=len(siblings),
            counted=f"pods of {', '.join(sorted(owners - {''})) or ', '.join(sorted(namespaces))}",
            beside=self._modified_peers(),
            notes=({"schedule": mesh.once} if mesh.once else {}) | self._unmeasured(mesh),
        )

    def _unmeasured(self, mesh: MeshObject) -> dict[str, str]:
        """Returns a warning if no meter can verify the effect. This is known before anything is changed."""
        if self._meter is None and mesh.measure is None:
            try:
                effects.meters_of(self._cluster, self._found, self._matching, self._peers)
            except Inconclusive as error:
                return {"measure": f"the result will be inconclusive: {error}"}
        return {}

    def _modified_peers(self) -> tuple[Target, ...]:
        """Returns the pods on the other side of a network fault that are also modified."""
        hit = [
            pod
            for number, pods in self._peers.items()
            if self._found[number][0].both_sides
            for pod in pods
        ]
        return tuple(map(preflight.pod_target, hit))

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:
        """Returns the risks: budgets and workloads whose pods stop serving, and targets on which Chaos Mesh would
        hang."""
        mesh = MeshObject.of(order)
        silenced = {
            p["metadata"]["uid"] for part, pods in self._found if part.silences for p in pods
        }
        namespaces = sorted({target.namespace for target in chosen})
        listed = self._cluster.resource("policy/v1", "PodDisruptionBudget")
        budgets = [budget for space in namespaces for budget in listed.list(space)]
        pods = [p for p in self._pods.values() if p["metadata"]["namespace"] in namespaces]
        risks = preflight.pod_risks(pods, budgets, silenced)
        system = [t.namespace for t in (*chosen, *self._modified_peers()) if is_system(t.namespace)]
        risks["system"] = [
            f"pods in the namespace {space} would be affected" for space in sorted(set(system))
        ]
        risks["hang"] = [
            f"{part.kind} cannot be injected into {name_of(pod)}, and then cannot be deleted: {why}"
            for number, (part, selected) in enumerate(self._found)
            for pod in (*selected, *self._peers.get(number, ()))
            if (why := _hang_reason(part, pod, self._daemons))
        ]
        risks["empty"] = [
            f"{part.title} of {part.host or 'the manifest'} {part.name or mesh.order.name} has no target"
            for part, selected in self._found
            if not selected
        ] + [
            f"the `target` of {self._found[number][0].title} matches no pod"
            for number, selected in self._peers.items()
            if not selected
        ]
        return risks

    def steady(self, order: ExperimentSpec) -> Observation:
        """Whether the targeted workloads have as many ready pods as before, and no unready ones. After the recovery,
        the effect of the fault must also be gone."""
        mesh = MeshObject.of(order)
        namespaces = {
            space for p in mesh.parts for space in Selection.of(p.spec, mesh.namespace).namespaces
        }
        pods = [
            p
            for space in sorted(namespaces)
            for p in self._cluster.resource("v1", "Pod").list(space)
        ]
        owners = {preflight.owner_of(pod) for _, selected in self._found for pod in selected} - {""}
        relevant_pods = [
            p for p in pods if preflight.owner_of(p) in owners or name_of(p) in self._names()
        ]
        waiting = [name_of(p) for p in relevant_pods if preflight.runs(p) and not is_ready(p)]
        terminating = [name_of(p) for p in relevant_pods if is_being_deleted(p)]
        if waiting or terminating:
            unready = f"not ready: {', '.join(waiting) or 'none'}"
            return effect_absent(f"{unready}; terminating: {', '.join(terminating) or 'none'}")

        fewer = preflight.lost_replicas(self._serving, preflight.serving(pods))
        if fewer:
            return effect_absent(fewer)
        if not relevant_pods:
            return effect_unknown("the workloads have no pod")

        ready = Observation(
            holds=True, seen=f"{len(relevant_pods)} pods of the workloads are ready"
        )
        if not self._recovered:
            return ready

        return Observation.all_of([ready, *self._ended()])

    def _ended(self) -> Iterator[Observation]:
        """Yields, for each pod of each persistent fault, whether it is back at its baseline. A replaced pod is
        unaffected, and proves nothing about the others."""
        for meter, targets in self._lasting:
            replaced = {name_of(target) for target in targets if not self._still_exists(target)}
            if len(replaced) == len(targets):
                yield Observation(holds=True, seen="its pods have been replaced")
                continue

            for name, observation in look_at_each(meter):
                if name in replaced:
                    continue
                if observation.holds is None:
                    yield observation
                elif observation.holds:
                    yield effect_absent(f"the fault is still in effect: {observation.seen}")
                else:
                    yield Observation(holds=True, seen=f"no longer in effect: {observation.seen}")

    def inject(self, plan: Plan) -> None:
        """Records the baseline, then creates the object with its targets pinned by name."""
        mesh = MeshObject.of(plan.order)
        self._active_meter = self._meters(mesh)
        self._active_meter.before()
        targets = {number: selected for number, (_, selected) in enumerate(self._found)}
        manifest = mesh.bounded().pinned(targets, self._peers).object
        name = nonce(mesh.order.name[:40].rstrip("-."))
        manifest["metadata"] = {
            k: v for k, v in manifest["metadata"].items() if k in {"labels", "annotations"}
        }
        manifest["metadata"]["name"] = name
        self._child_kinds = mesh.starts
        entry = undo_entry(mesh, name, self._affected_pods())
        self._entry = undo.begin(self._cluster, f"{mesh.sent} {mesh.namespace}/{name}", way=entry)
        # The object may exist even if the response is lost.
        self._made = (mesh.sent, mesh.namespace, name, "")
        created = self._cluster.resource(API_VERSION, mesh.sent).create(manifest, mesh.namespace)
        self._made = (mesh.sent, mesh.namespace, name, created["metadata"]["uid"])

    def observe(self, plan: Plan) -> Observation:
        """Whether the controller reports the fault as injected **and** its effect is measured."""
        mesh = MeshObject.of(plan.order)
        if self._made is None or self._active_meter is None:
            return effect_unknown("nothing was created")

        kind, namespace, name, _ = self._made
        obj = self._cluster.resource(API_VERSION, kind).find(name, namespace)
        if obj is None:
            return effect_absent(f"{kind} {namespace}/{name} no longer exists")
        if mesh.kind == "Schedule" and (obj.get("status") or {}).get("endTime"):
            return effect_absent("its deadline passed, and Chaos Mesh has ended it")
        if annotations_of(obj).get(ABORTED) == "true":
            return effect_absent("it was aborted, and Chaos Mesh has ended it")
        if mesh.kind not in HOSTS:
            status = Status.of(obj)
            if not status.injected:
                reason = f"not injected: {status.describe(self._events(kind, namespace, name))}"
                health = install.find(self._cluster).health
                return effect_absent(f"{reason}; {health}" if health else reason)

            peers = {name_of(pod) for selected in self._peers.values() for pod in selected}
            unexpected = set(status.pods) - self._names() - peers
            if unexpected:
                return effect_absent(
                    f"it affected {', '.join(sorted(unexpected))}, which was not selected"
                )

        observation = self._active_meter.look()
        lost = self._replaced_target() if observation.holds is True else ""
        return effect_absent(lost) if lost else observation

    def _replaced_target(self) -> str:
        """Reports a target of a persistent fault that was replaced. Chaos Mesh selects pods once, so a replacement
        escapes the fault. Pods that another part of the manifest may have killed are ignored."""
        selections = list(zip(self._found, self._matching, strict=True))
        killed = {
            name_of(pod) for (part, _), fitting in selections if part.one_shot for pod in fitting
        }
        for pod in (
            pod for (part, selected), _ in selections if not part.one_shot for pod in selected
        ):
            if name_of(pod) not in killed and not self._still_exists(pod):
                return f"{name_of(pod)} was replaced, and the fault does not affect its replacement"
        return ""

    def _still_exists(self, pod: Object) -> bool:
        now = self._cluster.resource("v1", "Pod").find(
            pod["metadata"]["name"], pod["metadata"]["namespace"]
        )
        return now is not None and now["metadata"]["uid"] == pod["metadata"]["uid"]

    def lasts(self, plan: Plan) -> bool:
        """A Schedule or Workflow counts as persistent, although its individual faults are intermittent."""
        mesh = MeshObject.of(plan.order)
        return mesh.lasts or mesh.kind in HOSTS

    def recover(self, plan: Plan) -> str:  # noqa: ARG002 - part of the Protocol
        """Deletes the object, and escalates if that does not end the fault. Returns the steps. Idempotent."""
        if self._made is None:
            return ""

        steps = RecoverySteps(self._on_step)
        idle = partial(controller_lease.release_stale_lease, self._cluster)
        leads = partial(controller_lease.leading_since, self._cluster)
        pods = tuple(self._affected_pods())
        recovery = ForcedRecovery(
            self._cluster.client, *self._made, steps, idle, pods, leads, self._child_kinds
        )
        try:
            recovery.force_recovery()
        finally:
            self.rungs += steps.done

        undo.end(self._cluster, self._entry)
        self._made = None
        self._recovered = True
        return "; ".join(map(str, steps.done))

    def pause(self, timeout: float = 60.0) -> None:
        """Pauses a persistent fault and waits until its effect is gone. Its duration keeps running.

        Raises `Inconclusive` if nothing is injected, or `WaitTimeout` if the effect remains after ``timeout`` seconds.
        """
        self._annotate("true")
        await_observation(
            lambda: Observation.all_of([*self._ended()]),
            "the fault is no longer in effect",
            timeout,
        )

    def resume(self, timeout: float = 60.0) -> None:
        """Resumes a paused fault and waits for its effect. Raises as `pause` does."""
        self._annotate(None)
        assert self._active_meter is not None  # noqa: S101 - set before the object is created
        await_observation(self._active_meter.look, "the fault is in effect", timeout)

    def _annotate(self, value: str | None) -> None:
        if self._made is None or self._made[0] in HOSTS:
            raise Inconclusive("there is no single fault that could be paused")
        kind, namespace, name, _ = self._made
        body = {"metadata": {"annotations": {PAUSED: value}}}
        self._cluster.resource(API_VERSION, kind).patch(name, body, namespace)

    def _meters(self, mesh: MeshObject) -> Meter:
        """Returns the meter: the constructor's, else the manifest's ``measure``, else the built-in one for the kind."""
        custom = self._meter
        if custom is None and mesh.measure is not None:
            # A killed pod cannot run the command.
            hit = [
                pod for part, selected in self._found if part.kind != "PodChaos" for pod in selected
            ]
            custom = effects.custom_meter(self._cluster, mesh.measure, hit)

        if custom is not None:
            affected = [
                pod for part, selected in self._found if not part.one_shot for pod in selected
            ]
            self._lasting = [(custom, affected)] if affected else []
            if mesh.kind not in HOSTS:
                return custom
            return self._sequential([custom] * len(self._found))

        meters = effects.meters_of(self._cluster, self._found, self._matching, self._peers)
        self._lasting = [
            (meter, selected)
            for meter, (part, selected) in zip(meters, self._found, strict=True)
            if selected and not part.one_shot
        ]
        if mesh.kind in HOSTS:
            return self._sequential(meters)
        return Together(meters)

    def _sequential(self, meters: Sequence[Meter]) -> Meter:
        """Requires each effect once, while its own experiment is injected. An unrelated failure must not count."""
        pairs = zip(meters, self._found, strict=True)
        return SequentialMeter(
            [Gated(meter, partial(self._unstarted, part)) for meter, (part, _) in pairs]
        )

    def _unstarted(self, part: Part) -> str:
        """Explains why this part is not injected, and so cannot cause the current state. Empty if it is injected."""
        if self._made is None:
            return "nothing was created"

        kind, namespace, name, _ = self._made
        reason = f"{part.host} {name} has not started its {part.title}"
        longer_names = tuple(
            f"{other.name}-" for other, _ in self._found if other.name.startswith(f"{part.name}-")
        )
        for child_kind, meta in started(
            self._cluster.client, kind, namespace, name, self._child_kinds
        ):
            child_name = str(meta["name"])  # starts with the name of its template
            is_of_part = child_name.startswith(f"{part.name}-") and not child_name.startswith(
                longer_names
            )
            if child_kind != part.kind or (part.name and not is_of_part):
                continue

            status = Status.of(
                self._cluster.resource(API_VERSION, child_kind).find(meta["name"], namespace) or {}
            )
            if status.ever_injected if part.one_shot else status.injected:
                return ""
            reason = f"{child_kind} {meta['name']} is not injected: {status.describe()}"
        return reason

    def _names(self) -> set[str]:
        return {name_of(pod) for _, selected in self._found for pod in selected}

    def _affected_pods(self) -> set[str]:
        """Returns the pods that may keep leftovers, including modified pods on the other side of a network fault."""
        peer_names = {f"{target.namespace}/{target.name}" for target in self._modified_peers()}
        return peer_names | {
            name_of(pod) for part, selected in self._found if not part.one_shot for pod in selected
        }

    def _events(self, kind: str, namespace: str, name: str) -> tuple[str, ...]:
        fields = f"involvedObject.kind={kind},involvedObject.name={name},type=Warning"
        events = self._cluster.resource("v1", "Event").list(namespace, fields=fields)
        events.sort(key=lambda e: str(e.get("lastTimestamp") or e.get("eventTime") or ""))
        return tuple(str(e.get("message", "")) for e in events)


def await_observation(observe: Callable[[], Observation], goal: str, timeout: float) -> None:
    """Waits until an observation holds. Raises `WaitTimeout` with the last one."""
    eventually(
        observe,
        what=goal,
        timeout=timeout,
        accept=lambda o: o.holds is True,
        describe=lambda o: o.seen,
    )


def _hang_reason(part: Part, pod: Object, daemons: Collection[str]) -> str:
    """Explains why injecting the part into this pod would fail forever. Empty if it would not."""
    if not preflight.runs(pod):
        return (
            f"the pod is {str(pod.get('status', {}).get('phase', 'gone')).lower()} or terminating"
        )
    if part.kind in {"NetworkChaos", "DNSChaos", "HTTPChaos"} and pod["spec"].get("hostNetwork"):
        return "the pod uses the host network"
    if (
        part.action not in {"pod-kill", "pod-failure"}
        and pod["spec"].get("nodeName", "") not in daemons
    ):
        return f"no Chaos Mesh daemon is ready on its node {pod['spec'].get('nodeName', '')}"
    return ""
