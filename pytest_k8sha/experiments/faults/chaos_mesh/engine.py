"""The chaos engine for Chaos Mesh.

A manifest has *parts* (`embedded_experiments.EmbeddedExperiment`): the experiment itself, or each experiment in a
Schedule or a Workflow. The engine evaluates their selectors itself, so that the preflight check knows the targets, and
creates the object with those pods pinned by name. A fault counts as injected only if a meter measures its effect
(`effects`). To undo the fault, the engine deletes the object, and escalates if that is not enough (`forced_recovery`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.events import last_seen
from pytest_k8sha.core.kubernetes.objects import annotations_of, is_being_deleted, labels_of
from pytest_k8sha.core.kubernetes.well_known_labels import ARCHITECTURE
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults import preflight
from pytest_k8sha.experiments.faults.chaos_mesh import effects, install
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import (
    API_VERSION,
    EmbeddedExperiment,
)
from pytest_k8sha.experiments.faults.chaos_mesh.forced_recovery import (
    started,
    take_back,
    undo_entry,
)
from pytest_k8sha.experiments.faults.chaos_mesh.leftovers import CHILDREN
from pytest_k8sha.experiments.faults.chaos_mesh.manifest import HOSTS, MeshObject
from pytest_k8sha.experiments.faults.chaos_mesh.selection import Selection
from pytest_k8sha.experiments.faults.chaos_mesh.status import Status
from pytest_k8sha.experiments.faults.effects.meters import (
    Gated,
    SequentialMeter,
    Together,
    effect_absent,
    effect_unknown,
    look_at_each,
    name_of,
)
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Plan, Target
from pytest_k8sha.experiments.faults.network.meter import NetworkMeter

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.effects.meters import Meter
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec


PAUSED = "experiment.chaos-mesh.org/pause"
ABORTED = "workflow.chaos-mesh.org/abort"
"""The annotation that aborts a Workflow. A StatusCheck with ``abortWithStatusCheck`` also sets it."""


class ChaosMesh:
    """Runs Chaos Mesh experiments on one cluster, one at a time per instance.

    ``meter`` replaces the built-in meter, or supplies one for a kind that has none (see
    `pytest_k8sha.experiments.faults.chaos_mesh.effects`).
    """

    name = "Chaos Mesh"

    def __init__(self, cluster: ConnectedCluster, *, meter: Meter | None = None) -> None:
        self._cluster = cluster
        self._meter = meter
        self._pods: dict[str, Object] = {}
        self._selected: list[tuple[EmbeddedExperiment, list[Object]]] = []
        """Each part, with the pods that its mode has picked."""
        self._matching: list[list[Object]] = []
        """For each part, all pods that its selector matches."""
        self._peers: dict[int, list[Object]] = {}
        """The pods on the other side of a network fault, by the index of its part."""
        self._serving: Mapping[str, int] = {}
        """The number of serving pods in each targeted workload when the targets were resolved."""
        self._daemons: frozenset[str] = frozenset()
        """The nodes with a ready Chaos Mesh daemon."""
        self._active_meter: Meter | None = None
        self._lasting: list[tuple[Meter, list[Object]]] = []
        """The meters of the faults that must be undone, each with the affected pods."""
        self._created: tuple[str, str, str] | None = None
        """The kind, namespace and unique name of the object in the cluster."""
        self._child_kinds: tuple[str, ...] = ()
        """The kinds of the child objects that the experiment may create."""
        self._undo_spec: dict[str, Any] = {}
        self._entry = 0
        self._recovered = False

    def resolve(self, order: ExperimentSpec) -> Candidates:
        """Returns the pods that the manifest's selectors match. The seed decides which of them the mode picks."""
        mesh = MeshObject.of(order)
        selections = _selections_of(mesh)
        _reject_unknown_fields(mesh, selections)
        peer_selections = _peer_selections_of(mesh)

        namespaces = _namespaces_of(selections)
        peer_namespaces = _namespaces_of(peer_selections.values()) - namespaces
        self._check_installation(mesh, namespaces | peer_namespaces)

        pods = self._list_pods(namespaces)
        possible_peers = pods + self._list_pods(peer_namespaces)
        nodes = []
        if any(selection.by_node for selection in (*selections, *peer_selections.values())):
            nodes = self._cluster.resource("v1", "Node").list()

        seed = mesh.order.spec.seed
        self._matching = [selection.fitting(pods, nodes) for selection in selections]
        self._selected = []
        for part, selection, matching in zip(mesh.parts, selections, self._matching, strict=True):
            self._selected.append((part, selection.taken(matching, seed)))

        self._peers = {}
        for number, selection in peer_selections.items():
            _, selected = self._selected[number]
            matching = selection.fitting(possible_peers, nodes)
            self._peers[number] = selection.taken_as_peers(matching, selected, seed)

        self._recovered = False
        self._pods = {name_of(pod): pod for pod in pods}
        self._serving = self._count_serving(pods)
        return self._candidates(mesh, pods, namespaces)

    def _check_installation(self, mesh: MeshObject, namespaces: set[str]) -> None:
        """Raises if Chaos Mesh cannot run the manifest on these namespaces, and records where its daemons run."""
        per_pod_kinds = {CHILDREN[part.kind] for part in mesh.parts if part.kind in CHILDREN}
        installation = install.usable(
            self._cluster,
            mesh.order.name,
            mesh.sent,
            mesh.namespace,
            namespaces,
            per_pod_kinds,
            mesh.starts,
        )
        self._daemons = installation.daemons

    def _list_pods(self, namespaces: Collection[str]) -> list[Object]:
        pods: list[Object] = []
        for namespace in sorted(namespaces):
            pods += self._cluster.resource("v1", "Pod").list(namespace)
        return pods

    def _count_serving(self, pods: list[Object]) -> Mapping[str, int]:
        """Counts the serving pods of each workload that the experiment may hit."""
        workloads: set[str] = set()
        for (part, selected), matching in zip(self._selected, self._matching, strict=True):
            # A part whose targets cannot be pinned may hit any pod that matches.
            may_be_hit = selected if part.stable else matching
            workloads.update(preflight.workload_key(pod) for pod in may_be_hit)

        return preflight.serving(pod for pod in pods if preflight.workload_key(pod) in workloads)

    def _candidates(self, mesh: MeshObject, pods: list[Object], namespaces: set[str]) -> Candidates:
        """Returns the selected pods. Their blast radius is measured against the pods of their controllers."""
        targets = {name_of(pod): pod for pod in self._targets()}
        owners = self._owners()

        notes = {}
        if mesh.once:
            notes["schedule"] = mesh.once
        notes.update(self._unmeasured(mesh))

        return Candidates(
            targets=tuple(preflight.pod_target(pod) for pod in targets.values()),
            population=len(self._targets_and_siblings(pods) if targets else pods),
            instead="" if targets else _existing_labels(pods),
            counted=f"pods of {', '.join(sorted(owners or namespaces))}",
            beside=self._modified_peers(),
            notes=notes,
        )

    def _targets(self) -> list[Object]:
        """Returns the selected pods of all parts. A pod occurs once for each part that selects it."""
        return [pod for _, selected in self._selected for pod in selected]

    def _lasting_targets(self) -> list[Object]:
        """Returns the selected pods of the parts whose fault lasts until it is undone."""
        return [pod for part, selected in self._selected if not part.one_shot for pod in selected]

    def _owners(self) -> set[str]:
        """Returns the controllers of the selected pods."""
        return {preflight.owner_of(pod) for pod in self._targets()} - {""}

    def _targets_and_siblings(self, pods: list[Object]) -> list[Object]:
        """Returns those of the pods that are selected, or that share a controller with a selected pod."""
        names = self._target_names()
        owners = self._owners()
        return [pod for pod in pods if name_of(pod) in names or preflight.owner_of(pod) in owners]

    def _unmeasured(self, mesh: MeshObject) -> dict[str, str]:
        """Returns a warning if no meter can verify the effect. This is known before anything is changed."""
        if self._meter is None and mesh.measure is None:
            try:
                effects.meters_of(self._cluster, self._selected, self._matching, self._peers)
            except Inconclusive as error:
                return {"measure": f"the result will be inconclusive: {error}"}
        return {}

    def _modified_peers(self) -> tuple[Target, ...]:
        """Returns the pods on the other side of a network fault that are also modified."""
        targets = []
        for number, pods in self._peers.items():
            part, _ = self._selected[number]
            if part.both_sides:
                targets += [preflight.pod_target(pod) for pod in pods]
        return tuple(targets)

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:
        """Returns the risks: budgets and workloads whose pods stop serving, and targets on which Chaos Mesh would
        hang."""
        mesh = MeshObject.of(order)
        namespaces = sorted({target.namespace for target in chosen})
        resource = self._cluster.resource("policy/v1", "PodDisruptionBudget")
        budgets = [budget for namespace in namespaces for budget in resource.list(namespace)]
        pods = [pod for pod in self._pods.values() if pod["metadata"]["namespace"] in namespaces]

        risks = preflight.pod_risks(pods, budgets, self._out_of_service_uids())
        # Any fault in a system namespace is a risk, even one that leaves its pods serving.
        modified = (*chosen, *self._modified_peers())
        risks["system"] = preflight.system_risks(target.namespace for target in modified)
        risks["hang"] = list(self._hang_risks())
        risks["empty"] = list(self._empty_risks(mesh))
        return risks

    def _out_of_service_uids(self) -> set[str]:
        """Returns the UIDs of the targets that stop serving."""
        uids: set[str] = set()
        for part, selected in self._selected:
            if part.silences:
                uids.update(pod["metadata"]["uid"] for pod in selected)
        return uids

    def _hang_risks(self) -> Iterator[str]:
        for number, (part, selected) in enumerate(self._selected):
            for pod in (*selected, *self._peers.get(number, ())):
                reason = _hang_reason(part, pod, self._daemons)
                if not reason and part.kind == "IOChaos" and self._is_on_arm64(pod):
                    reason = "its node is arm64, and Chaos Mesh builds toda, which injects I/O faults, only for amd64"
                if reason:
                    yield f"{part.kind} cannot be injected into {name_of(pod)}, and then cannot be deleted: {reason}"

    def _is_on_arm64(self, pod: Object) -> bool:
        node = self._cluster.resource("v1", "Node").find(pod["spec"]["nodeName"])
        return node is not None and labels_of(node).get(ARCHITECTURE) == "arm64"

    def _empty_risks(self, mesh: MeshObject) -> Iterator[str]:
        for part, selected in self._selected:
            if not selected:
                host = part.host or "the manifest"
                yield f"{part.title} of {host} {part.name or mesh.order.name} has no target"

        for number, peers in self._peers.items():
            if not peers:
                part, _ = self._selected[number]
                yield f"the `target` of {part.title} matches no pod on the other side"

    def steady(self, order: ExperimentSpec) -> Observation:
        """Whether the targeted workloads have as many ready pods as before, and no unready ones. After the recovery,
        the effect of the fault must also be gone."""
        pods = self._list_pods(_namespaces_of(_selections_of(MeshObject.of(order))))
        relevant = self._targets_and_siblings(pods)

        waiting = [name_of(pod) for pod in relevant if preflight.runs(pod) and not is_ready(pod)]
        terminating = [name_of(pod) for pod in relevant if is_being_deleted(pod)]
        if waiting or terminating:
            unready = f"not ready: {', '.join(waiting) or 'none'}"
            return effect_absent(f"{unready}; terminating: {', '.join(terminating) or 'none'}")

        fewer = preflight.lost_replicas(self._serving, preflight.serving(pods))
        if fewer:
            return effect_absent(fewer)
        if not relevant:
            return effect_unknown("the workloads have no pod")

        ready = Observation(holds=True, seen=f"{len(relevant)} pods of the workloads are ready")
        if not self._recovered:
            return ready

        observation = Observation.all_of([ready, *self._ended()])
        if observation.holds:
            self._stop_meters()
        return observation

    def _stop_meters(self) -> None:
        for meter, _ in self._lasting:
            if isinstance(meter, NetworkMeter):
                meter.stop()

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
        self._active_meter = self._meters(MeshObject.of(plan.order))
        self._active_meter.before()
        self.create(plan)

    def create(self, plan: Plan) -> None:
        """Journals and creates the object. Unlike `inject`, it leaves the measurement to the caller."""
        mesh = MeshObject.of(plan.order)
        targets = {number: selected for number, (_, selected) in enumerate(self._selected)}
        manifest = mesh.bounded().pinned(targets, self._peers).object
        name = nonce(mesh.order.name[:40].rstrip("-."))
        manifest["metadata"] = {
            k: v for k, v in manifest["metadata"].items() if k in {"labels", "annotations"}
        }
        manifest["metadata"]["name"] = name
        self._child_kinds = mesh.starts

        # The journal comes first, so that `k8sha recover` finds the object after a SIGKILL.
        self._undo_spec = undo_entry(mesh, name, self._affected_pods())
        self._entry = undo.begin(
            self._cluster, f"{mesh.sent} {mesh.namespace}/{name}", undo_spec=self._undo_spec
        )

        # The object may exist even if the response is lost.
        self._created = (mesh.sent, mesh.namespace, name)
        self._cluster.resource(API_VERSION, mesh.sent).create(manifest, mesh.namespace)

    def observe(self, plan: Plan) -> Observation:
        """Whether the controller reports the fault as injected **and** its effect is measured."""
        if self._created is None or self._active_meter is None:
            return effect_unknown("nothing was created")

        problem = self.problem_in_status(plan)
        if problem:
            return effect_absent(problem)

        observation = self._active_meter.look()
        if observation.holds is True:
            replaced = self._replaced_target()
            if replaced:
                return effect_absent(replaced)
        return observation

    def problem_in_status(self, plan: Plan) -> str:
        """Explains why, according to the created object, the planned fault is not in effect. Empty if it may be."""
        if self._created is None:
            return "nothing was created"

        mesh = MeshObject.of(plan.order)
        kind, namespace, name = self._created
        obj = self._cluster.resource(API_VERSION, kind).find(name, namespace)
        if obj is None:
            return f"{kind} {namespace}/{name} no longer exists"
        if mesh.kind == "Schedule" and (obj.get("status") or {}).get("endTime"):
            return "its deadline passed, and Chaos Mesh has ended it"
        if annotations_of(obj).get(ABORTED) == "true":
            return "it was aborted, and Chaos Mesh has ended it"
        if mesh.kind in HOSTS:
            return ""  # the meter reads the status of each experiment that it starts

        status = Status.of(obj)
        if not status.injected:
            reason = f"not injected: {status.describe(self._events(kind, namespace, name))}"
            health = install.find(self._cluster).health
            return "; ".join(filter(None, [reason, health, _kernel_hint(mesh.parts[0])]))

        peers = {name_of(pod) for selected in self._peers.values() for pod in selected}
        unexpected = set(status.pods) - self._target_names() - peers
        if unexpected:
            return f"it affected {', '.join(sorted(unexpected))}, which was not selected"
        return ""

    def _replaced_target(self) -> str:
        """Reports a target of a persistent fault that was replaced. Chaos Mesh selects pods once, so a replacement
        escapes the fault. Pods that another part of the manifest may have killed are ignored."""
        may_be_killed: set[str] = set()
        for (part, _), matching in zip(self._selected, self._matching, strict=True):
            if part.one_shot:
                may_be_killed.update(name_of(pod) for pod in matching)

        for pod in self._lasting_targets():
            if name_of(pod) not in may_be_killed and not self._still_exists(pod):
                return f"{name_of(pod)} was replaced, and the fault does not affect its replacement"
        return ""

    def _still_exists(self, pod: Object) -> bool:
        now = self._cluster.resource("v1", "Pod").find(
            pod["metadata"]["name"], pod["metadata"]["namespace"]
        )
        return now is not None and now["metadata"]["uid"] == pod["metadata"]["uid"]

    def lasts(self, plan: Plan) -> bool:
        """Whether the fault persists until `recover`.

        A Schedule or Workflow counts as persistent, although its individual faults are intermittent.
        """
        mesh = MeshObject.of(plan.order)
        return mesh.lasts or mesh.kind in HOSTS

    def recover(self, plan: Plan) -> str:  # noqa: ARG002 - part of the Protocol
        """Deletes the object, and escalates if that does not end the fault. Returns the steps. Idempotent."""
        if self._created is None:
            self._stop_meters()
            return ""

        steps = take_back(self._cluster, self._undo_spec)
        undo.end(self._cluster, self._entry)
        self._created = None
        self._recovered = True
        return steps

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
        """Sets the annotation that pauses the fault, or removes it if ``value`` is None."""
        if self._created is None or self._created[0] in HOSTS:
            raise Inconclusive("there is no single fault that could be paused")
        kind, namespace, name = self._created
        body = {"metadata": {"annotations": {PAUSED: value}}}
        self._cluster.resource(API_VERSION, kind).patch(name, body, namespace)

    def _meters(self, mesh: MeshObject) -> Meter:
        """Returns the meter: the constructor's, else the manifest's ``measure``, else the built-in one for the kind.
        Also records the meters that must show that the fault has ended."""
        custom = self._custom_meter(mesh)
        if custom is not None:
            affected = self._lasting_targets()
            self._lasting = [(custom, affected)] if affected else []
            if mesh.kind in HOSTS:
                return self._sequential([custom] * len(self._selected))
            return custom

        meters = effects.meters_of(self._cluster, self._selected, self._matching, self._peers)
        self._lasting = []
        for meter, (part, selected) in zip(meters, self._selected, strict=True):
            if selected and not part.one_shot:
                self._lasting.append((meter, selected))

        if mesh.kind in HOSTS:
            return self._sequential(meters)
        return Together(meters)

    def _custom_meter(self, mesh: MeshObject) -> Meter | None:
        if self._meter is not None or mesh.measure is None:
            return self._meter

        # A killed pod cannot run the command.
        pods: list[Object] = []
        for part, selected in self._selected:
            if part.kind != "PodChaos":
                pods += selected
        return effects.custom_meter(self._cluster, mesh.measure, pods)

    def _sequential(self, meters: Sequence[Meter]) -> Meter:
        """Requires each effect once, while its own experiment is injected. An unrelated failure must not count."""
        pairs = zip(meters, self._selected, strict=True)
        return SequentialMeter(
            [Gated(meter, partial(self._unstarted, part)) for meter, (part, _) in pairs]
        )

    def _unstarted(self, part: EmbeddedExperiment) -> str:
        """Explains why this part is not injected, and so cannot cause the current state. Empty if it is injected."""
        if self._created is None:
            return "nothing was created"

        kind, namespace, name = self._created
        reason = f"{part.host} {name} has not started its {part.title}"
        children = started(self._cluster.client, kind, namespace, name, self._child_kinds)
        for child_kind, metadata in children:
            child_name = str(metadata["name"])
            if child_kind != part.kind or not self._is_child_of(part, child_name):
                continue

            child = self._cluster.resource(API_VERSION, child_kind).find(child_name, namespace)
            status = Status.of(child or {})
            is_injected = status.ever_injected if part.one_shot else status.injected
            if is_injected:
                return ""
            reason = f"{child_kind} {child_name} is not injected: {status.describe()}"
            reason = "; ".join(filter(None, [reason, _kernel_hint(part)]))
        return reason

    def _is_child_of(self, part: EmbeddedExperiment, child_name: str) -> bool:
        """Whether an experiment was started from this part. Its name starts with that of its Workflow template."""
        if not part.name:
            return True

        # The children of a template `kill-db` also start with `kill-`.
        prefix = f"{part.name}-"
        longer = [f"{other.name}-" for other, _ in self._selected if other.name.startswith(prefix)]
        return child_name.startswith(prefix) and not child_name.startswith(tuple(longer))

    def _target_names(self) -> set[str]:
        return {name_of(pod) for pod in self._targets()}

    def _affected_pods(self) -> set[str]:
        """Returns the pods that may keep leftovers, including modified pods on the other side of a network fault."""
        peers = {f"{target.namespace}/{target.name}" for target in self._modified_peers()}
        return peers | {name_of(pod) for pod in self._lasting_targets()}

    def _events(self, kind: str, namespace: str, name: str) -> tuple[str, ...]:
        """Returns the messages of an object's warning events, the oldest first."""
        fields = f"involvedObject.kind={kind},involvedObject.name={name},type=Warning"
        events = self._cluster.resource("v1", "Event").list(namespace, fields=fields)
        events.sort(key=last_seen)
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


def _kernel_hint(part: EmbeddedExperiment) -> str:
    """Names a frequent cause for which a network fault is not injected."""
    if part.kind != "NetworkChaos" or part.action in {"partition", "bandwidth"}:
        return ""
    return (
        "Chaos Mesh needs netem (sch_netem) in the kernel of the nodes; cluster.delayed, cluster.packets_lost and "
        "the actions delay and loss of a K8shaExperiment do not"
    )


def _selections_of(mesh: MeshObject) -> list[Selection]:
    return [Selection.of(part.spec, mesh.namespace) for part in mesh.parts]


def _peer_selections_of(mesh: MeshObject) -> dict[int, Selection]:
    """Returns the ``target`` of each NetworkChaos that has one, by the index of its part."""
    selections = {}
    for number, part in enumerate(mesh.parts):
        if part.far is not None:
            selections[number] = Selection.of(part.far, mesh.namespace)
    return selections


def _namespaces_of(selections: Iterable[Selection]) -> set[str]:
    return {namespace for selection in selections for namespace in selection.namespaces}


def _existing_labels(pods: list[Object]) -> str:
    """Lists what a selector could match, for an experiment without targets."""
    labels = {f"{key}={value}" for pod in pods for key, value in labels_of(pod).items()}
    return f"their labels are {preflight.join_names(labels)}" if labels else ""


def _reject_unknown_fields(mesh: MeshObject, selections: list[Selection]) -> None:
    unknown = {name for selection in selections for name in selection.unknown}
    if unknown:
        problem = f"{mesh.order.name}: its selector has unsupported fields, so its targets cannot be determined"
        raise UsageError(problem, value=", ".join(sorted(unknown)))


def _hang_reason(part: EmbeddedExperiment, pod: Object, daemons: Collection[str]) -> str:
    """Explains why injecting the part into this pod would fail forever. Empty if it would not."""
    if not preflight.runs(pod):
        phase = str(pod.get("status", {}).get("phase", "gone"))
        return f"the pod is {phase.lower()} or terminating"
    if part.kind in {"NetworkChaos", "DNSChaos", "HTTPChaos"} and pod["spec"].get("hostNetwork"):
        return "the pod uses the host network"

    node = pod["spec"].get("nodeName", "")
    needs_daemon = part.action not in {"pod-kill", "pod-failure"}
    if needs_daemon and node not in daemons:
        return f"no Chaos Mesh daemon is ready on its node {node}"
    return ""
