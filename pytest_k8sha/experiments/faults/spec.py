"""The spec of an experiment: ``kind: K8shaExperiment``, read from a YAML file or built by a test.

Every duration needs a unit (``20s``, ``1m30s``, ``500ms``) and every percentage needs a ``%``, because a bare number is
ambiguous.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final, Literal, cast

from pydantic import (
    Field,
    model_validator,
)

from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes import go_durations
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.experiments.calls.fault import NAME, TARGET, CallFault, Dependency
from pytest_k8sha.experiments.faults.network.other_side import OtherSide
from pytest_k8sha.experiments.faults.selection import (
    Choice,
    Members,
    Model,
    Nodes,
    Percent,
    Pods,
    Seconds,
    Selector,
)
from pytest_k8sha.experiments.probes.steady_query import SteadyQuery

API_VERSION = "k8sha.dev/v1"
KIND = "K8shaExperiment"

RULES = {
    "budget": "a PodDisruptionBudget would be violated",
    "quorum": "etcd would lose its quorum",
    "outage": "a workload or a control plane component would have no ready replica left",
    "system": "a system namespace is affected",
    "foreign": "neither the cluster nor the namespace was created by k8sha",
    "hang": "the engine could not undo the fault by itself",
    "data": "data would be destroyed on a volume that this run did not provision",
    "empty": "a part of the experiment would have no target",
}
"""The risks that the preflight check rejects unless the spec accepts them by name."""

COMPONENTS: Final = ("kube-apiserver", "etcd", "kube-controller-manager", "kube-scheduler")


class Calls(Model):
    """The calls from every pod of one workload to one target."""

    namespace: str = Field(description="the namespace of the caller")
    caller: str = Field(pattern=f"^{NAME}$", description="the name of a workload", alias="from")
    to: str = Field(
        pattern=f"^{TARGET}$",
        description="a Service as NAME[.NAMESPACE][:PORT], or an outside HOST[:PORT]",
    )
    status: int | str = Field(
        503, description="for `status`: an HTTP status, or the name of a gRPC status"
    )
    operation: str = Field(
        "", description="only this HTTP method, path or gRPC method, such as `POST /orders/*/ship`"
    )
    call: int | None = Field(
        None,
        ge=1,
        strict=True,
        description="only the Nth matching call of each pod; for plain TCP and TLS, the Nth connection",
    )
    from_call: int | None = Field(
        None, ge=1, strict=True, description="as `call`, and all later ones", alias="fromCall"
    )
    hang: bool = Field(
        default=False,
        description="for `drop-response`: the client hears nothing, instead of getting a reset",
    )

    @model_validator(mode="after")
    def _validate_number(self) -> Calls:
        if self.call and self.from_call:
            raise ValueError("give either `call` or `fromCall`, not both")
        return self


class WholeCluster(Model):
    """The cluster as a whole. Write `cluster: {}`, `blastRadius: 100%` and `accept: [outage]`."""

    components: tuple[
        Literal["kube-apiserver", "etcd", "kube-controller-manager", "kube-scheduler"], ...
    ] = Field(COMPONENTS, description="for `kill`: the components to kill, on every member")
    title: str = Field("", description="the name of the fault in reports")


class Measure(Model):
    """A command, run in a pod, that verifies the effect of a fault for which there is no built-in meter.

    In a Chaos Mesh manifest, it is the annotation `k8sha.dev/measure`. These faults are measured without it:

    - pod-kill and container-kill: the pod's uid or the container's id has changed.
    - pod-failure: the pod is not ready.
    - A partition, and 100% packet loss: requests to the pod through the API server get no response.
    - A partition with a `target`: TCP connections between both sides get no answer. The container needs `agnhost`,
      `nc`, `bash`, `python3` or `wget`.
    - A delay of 20 ms or more without a `target`: requests through the API server are slower by half of it or more.
    - Any other delay, and packet loss: TCP handshakes between both sides, from a privileged pod on the node.
    - HTTPChaos for GET requests to a path: they fail, are delayed, or get a different response.
    - TimeChaos of 3 s or more: the `Date` header of responses on the first TCP port of each container. Without that
      header, give a command. Do not use `date`, because a newly started program sees the correct time.
    - StressChaos: the pod's CPU and memory usage, as the kubelet reports it. Memory stress needs a `size`, and a
      percentage needs a container limit.
    - A Schedule or Workflow: each child fault is measured once, within `proveWithin`.

    A response that also changes without the fault does not count as an effect.
    """

    command: tuple[str, ...] = Field(
        min_length=1, description="the command and its arguments; no shell"
    )
    namespace: str = Field(description="the namespace of the pod")
    pod: str = Field("", description="the pod, by name")
    selector: Selector | None = Field(
        None, description="or a ready pod with these labels, preferably a target"
    )
    container: str = ""
    effect: Literal["fails", "slower", "answers otherwise"] = Field(
        "fails", description="how the fault affects a command that otherwise succeeds"
    )
    by: Seconds = Field(0.0, description="for `slower`: the minimum extra time")

    @model_validator(mode="after")
    def _one_pod(self) -> Measure:
        if bool(self.pod) == (self.selector is not None):
            raise ValueError("give exactly one of pod and selector")
        if (self.effect == "slower") != (self.by > 0):
            raise ValueError("`by` is required for the effect slower, and not allowed otherwise")
        return self


class Manifest(Choice):
    """The manifest of a chaos engine. It defines the fault and its targets.

    The object's API group selects the engine. A Chaos Mesh object uses its `mode` in place of `count` and `percent`.
    """

    object: dict[str, Any] = Field(description="the complete manifest for the engine")
    measure: Measure | None = Field(
        None, description="verifies the effect if no built-in meter does"
    )


ACTIONS: dict[str, dict[str, str]] = {
    "members": {
        "stop": "SIGTERM; it stays down until it is recovered",
        "kill": "SIGKILL; it stays down until it is recovered",
        "freeze": "SIGSTOP: it keeps its connections open and does not respond",
        "restart": "it is killed and started again at once",
        "cut": "it is partitioned from its peers; clients on the same member still reach it",
        "fill": "etcd is filled up to its quota, which must be small; then compacted, defragmented and disarmed",
        "delay": "traffic between it and its peers is delayed by `latency`",
    },
    "nodes": {
        "stop": "the node loses power: its heartbeats and its pods stop",
        "flood": "a pod in another namespace uses all the CPU that it gets",
        "cordon": "the node is marked unschedulable",
        "drain": "cordoned, and its pods evicted, budgets respected",
        "stop-kubelet": "the kubelet stops; its containers keep running",
        "partition": "the kubelet cannot reach the API server; its containers keep running",
        "delay": "packets between its pods and the other side (`from`) are delayed by `latency`",
        "loss": "the share `loss` of the packets between its pods and the other side is dropped",
    },
    "pods": {
        "delete": "deleted, with their grace period",
        "kill": "deleted without a grace period",
        "evict": "evicted through the eviction API, budgets respected",
        "container-kill": "SIGKILL to every process of a container; the kubelet restarts it",
        "signal": "`signal` to the main process of a container, or to `process`, which must end",
        "freeze": "SIGSTOP to every process of a container, or to `process`: its connections stay open, unanswered",
        "stop": "its containers are stopped, and neither restarted nor replaced until it is recovered",
        "power-loss": "its processes end, and its volumes lose what was not synced; only on kind",
        "partition": "packets to and from the other side (`from`) are dropped; all other traffic continues",
        "delay": "packets to and from the other side are delayed by `latency`",
        "loss": "the share `loss` of the packets to and from the other side is dropped",
    },
    "calls": {
        "refuse": "new connections are refused, and open ones are reset",
        "hang": "calls get no answer",
        "delay": "calls are delayed by `latency`",
        "status": "HTTP and gRPC calls are answered with the error `status`",
        "drop-response": "the server handles the call, and its response is lost",
    },
    "cluster": {
        "freeze": "every process of every node is paused, on kind; the nodes return with their memory and disks",
        "kill": "SIGKILL to the control plane of all members at once; containers keep running",
    },
    "manifest": {"apply": "the manifest is created, and deleted to undo the fault"},
}
"""The supported actions, by the block that selects their targets."""

NETWORK_ACTIONS = ("partition", "delay", "loss")
"""The actions on the packets of pods."""

_ACTIONS_OF_FIELD = {
    "from": NETWORK_ACTIONS,
    "direction": NETWORK_ACTIONS,
    "signal": ("signal",),
    "pods.process": ("signal", "freeze"),
    "loseData": ("delete", "kill", "container-kill", "stop"),
}
"""The fields that only some actions on pods take."""


class Spec(Model):
    """The fault, its targets, its duration and its safety limits."""

    action: str = Field(
        description="the fault; the block that selects the targets determines which actions exist"
    )
    members: Members | None = Field(
        default=None, description="selects components of the control plane"
    )
    nodes: Nodes | None = Field(default=None, description="selects nodes")
    pods: Pods | None = Field(default=None, description="selects pods")
    calls: Calls | None = Field(default=None, description="selects the calls of one workload")
    cluster: WholeCluster | None = Field(default=None, description="selects the whole cluster")
    manifest: Manifest | None = Field(default=None, description="an object of a chaos engine")
    latency: Seconds | None = Field(None, description="for `delay`: the one-way latency")
    loss: Percent | None = Field(None, description="for `loss`: the share of dropped packets")
    other_side: OtherSide | None = Field(
        None,
        description="for a `partition`, `delay` or `loss` of pods: the other side (default: the other members)",
        alias="from",
    )
    direction: Literal["both", "ingress", "egress"] = Field(
        "both", description="only the packets that the targets receive, or send"
    )
    signal: Literal["KILL", "TERM", "INT", "QUIT", "HUP", "ABRT", "SEGV"] = Field(
        "KILL", description="for the action `signal`"
    )
    lose_data: bool = Field(
        default=False,
        description="the pods return with empty volumes: their PersistentVolumeClaims are deleted",
        alias="loseData",
    )
    hold: Seconds = Field(
        0.0,
        description="how long to hold the fault after its effect is verified; for a manifest, its `duration`",
    )
    limit: Percent = Field(
        50.0, description="the maximum percentage that may be targeted", alias="blastRadius"
    )
    seed: int = Field(0, description="the same seed chooses the same targets")
    accept: tuple[
        Literal["budget", "quorum", "outage", "system", "foreign", "hang", "data", "empty"], ...
    ] = Field((), description="the preflight risks to accept, by name")
    prove_within: Seconds = Field(
        30.0, description="the timeout for verifying the effect", alias="proveWithin"
    )
    recover_within: Seconds = Field(
        120.0, description="the timeout for the steady state to return", alias="recoverWithin"
    )
    steady_state: tuple[SteadyQuery, ...] = Field(
        (), description="queries that must hold before and after the fault", alias="steadyState"
    )

    @model_validator(mode="before")
    @classmethod
    def _default_hold(cls, data: Any) -> Any:
        """Defaults ``hold`` to the duration in the manifest. A shorter fault than the author asked for would make the
        service look more resilient than it is."""
        manifest = data.get("manifest") if isinstance(data, dict) and "hold" not in data else None
        embedded = manifest.get("object") if isinstance(manifest, dict) else None
        duration = _fault_duration(embedded) if isinstance(embedded, dict) else None
        if not duration:
            return data

        return {**data, "hold": go_durations.in_one_unit(duration)}

    @model_validator(mode="after")
    def _validate_action(self) -> Spec:
        blocks = [name for name in ACTIONS if getattr(self, name) is not None]
        if len(blocks) != 1:
            names = " and ".join(blocks) or "none"
            raise ValueError(
                f"exactly one of {', '.join(ACTIONS)} must select the targets (given: {names})"
            )

        if self.action not in ACTIONS[blocks[0]]:
            allowed = ", ".join(ACTIONS[blocks[0]])
            raise ValueError(
                f"{self.action!r} is not a valid action for {blocks[0]}; allowed: {allowed}"
            )

        if (self.action == "delay") != (self.latency is not None):
            raise ValueError(
                "`latency` is required for the action delay, and not allowed otherwise"
            )

        if (self.action == "loss") != (self.loss is not None):
            raise ValueError("`loss` is required for the action loss, and not allowed otherwise")

        self._validate_pod_fields()

        if self.calls:
            if self.calls.hang and self.action != "drop-response":
                raise ValueError("`calls.hang` is only allowed for the action drop-response")
            try:
                _ = self.call_fault
            except UsageError as error:
                raise ValueError(str(error)) from None
        return self

    def _validate_pod_fields(self) -> None:
        is_given = {
            "from": self.other_side is not None,
            "direction": self.direction != "both",
            "signal": self.signal != "KILL",
            "pods.process": bool(self.pods and self.pods.process),
            "loseData": self.lose_data,
        }
        for field, actions in _ACTIONS_OF_FIELD.items():
            has_block = self.pods or (self.nodes and actions is NETWORK_ACTIONS)
            if is_given[field] and not (has_block and self.action in actions):
                raise ValueError(
                    f"`{field}` is only allowed for these actions on pods: {', '.join(actions)}"
                )

    @property
    def needs_provider(self) -> bool:
        """Whether the fault acts on processes or machines, which only the provider of a cluster can reach."""
        if self.nodes:
            return self.action in {"stop", "stop-kubelet", "partition"}
        if self.pods:
            return self.action in {"container-kill", "signal", "freeze", "power-loss"}
        return bool(self.members or self.cluster)

    @property
    def is_graceful(self) -> bool:
        """Whether the pods get time to shut down, and so to hand their data over."""
        return not self.lose_data and self.action in {"delete", "evict", "drain"}

    @property
    def call_fault(self) -> CallFault:
        """The fault that the block ``calls`` describes. Only for a spec that has this block."""
        calls = cast("Calls", self.calls)
        values = {
            "delay": text_of(self.latency or 0.0),
            "status": str(calls.status),
            "drop-response": "hang" if calls.hang else "",
        }
        return CallFault(
            Dependency(calls.caller, calls.to),
            self.action,
            values.get(self.action, ""),
            calls.operation,
            nth=calls.call or calls.from_call or 0,
            onwards=bool(calls.from_call),
        )

    @property
    def block(self) -> str:
        """The block that selects the targets: ``members``, ``nodes``, ``pods``, ``calls`` or ``manifest``."""
        return next(name for name in ACTIONS if getattr(self, name) is not None)

    @property
    def choice(self) -> Choice:
        """How many targets to choose. The block ``calls`` has no such setting, and gets all."""
        block = getattr(self, self.block)
        if isinstance(block, Choice):
            return block
        return Choice(count=None, percent=None)


class Metadata(Model):
    """Names the experiment."""

    name: str = Field(pattern=r"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$")


class ExperimentSpec(Model):
    """``kind: K8shaExperiment``."""

    api_version: Literal["k8sha.dev/v1"] = Field("k8sha.dev/v1", alias="apiVersion")
    kind: Literal["K8shaExperiment"] = "K8shaExperiment"
    metadata: Metadata
    spec: Spec

    @property
    def name(self) -> str:
        return self.metadata.name

    @property
    def longest_hold(self) -> float:
        """The seconds for which an engine must keep the fault, before it may end it by itself."""
        return self.spec.hold

    @property
    def title(self) -> str:
        """The action and its kind of target, such as ``stop node``.

        Records identify the fault by it (see `pytest_k8sha.nightly.history.fault_table.drills`), so do not reword it.
        """
        if self.spec.calls:
            return str(self.spec.call_fault)
        if self.spec.cluster:
            return self.spec.cluster.title or f"{self.spec.action} cluster"
        if self.spec.manifest:
            manifest = self.spec.manifest.object
            spec = manifest.get("spec") or {}
            return (
                f"{manifest.get('kind', '')} {spec.get('action') or spec.get('type') or ''}".strip()
            )

        subjects = {
            "members": self.spec.members.component if self.spec.members else "",
            "nodes": "node",
            "pods": "pod",
        }
        spec = self.spec
        details = [
            f"by {text_of(spec.latency)}" if spec.latency is not None else "",
            f"of {spec.loss:g}% of packets" if spec.loss is not None else "",
            f"with SIG{spec.signal}" if spec.action == "signal" else "",
            f"({spec.direction} only)" if spec.direction != "both" else "",
            "and lose its data" if spec.lose_data else "",
        ]
        return " ".join(filter(None, [spec.action, subjects[spec.block], *details]))


class OpenEndedSpec(ExperimentSpec):
    """An experiment that a test ends, up to ten minutes after its hold time."""

    @property
    def longest_hold(self) -> float:
        return self.spec.hold + 600


@dataclass(frozen=True)
class ManifestFormat:
    """The manifests of a chaos engine.

    Experiment files may contain them directly, without a K8shaExperiment::

        ManifestFormat("Example Chaos", "chaos.example.com/v1")
    """

    name: str
    api_version: str
    validate: Callable[[ExperimentSpec], object] = lambda _: None
    """Raises `UsageError` if the manifest in the spec cannot be run. Must not contact a cluster."""
    duration: Callable[[dict[str, Any]], int | None] | None = None
    """Returns the duration of a manifest's faults in nanoseconds. By default ``spec.duration`` is read."""
    map_namespaces: Callable[[dict[str, Any], Callable[[str], str]], dict[str, Any]] | None = None
    """Returns a deep copy of a manifest, with a function applied to each namespace in which it selects pods; to ``""``
    if it names none. Without it, a test runs the manifest in the namespaces that it names."""


CHAOS_MANIFESTS: ExtensionPoint[ManifestFormat] = ExtensionPoint(
    "ManifestEngine.manifest_format", ManifestFormat
)


def _fault_duration(manifest: dict[str, Any]) -> int | None:
    """Returns the duration that a manifest gives its faults, in nanoseconds."""
    group = str(manifest.get("apiVersion", "")).partition("/")[0]
    for manifest_format in CHAOS_MANIFESTS:
        if manifest_format.duration and manifest_format.api_version.partition("/")[0] == group:
            return manifest_format.duration(manifest)

    spec = manifest.get("spec")
    text = spec.get("duration") if isinstance(spec, dict) else None
    if not isinstance(text, str):
        return None

    return max(0, go_durations.parse(text) or 0)


def experiment_spec(name: str, action: str, **spec: Any) -> ExperimentSpec:
    """Builds the spec of an experiment in Python, with the keys and values of a file::

        experiment_spec("freeze-leader", "freeze", members={"component": "etcd", "which": "leader"}, hold="5s")

    Raises pydantic's ``ValidationError``.
    """
    return ExperimentSpec.model_validate(
        {"metadata": {"name": name}, "spec": {"action": action, **spec}}
    )
