"""Faults on calls as an experiment, and the measurement of their effect."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.text import listed
from pytest_k8sha.experiments.calls.application import Application, is_same_name
from pytest_k8sha.experiments.calls.proxy import Proxy
from pytest_k8sha.experiments.faults import preflight
from pytest_k8sha.experiments.faults.engine import Candidates, Observation, Plan, Target
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.spec import experiment_spec

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.calls.fault import Call, CallFault
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

_EFFECTS = {
    "refuse": "refused",
    "hang": "held",
    "delay": "delayed",
    "status": "answered with an error",
    "drop-response": "left without the server's response",
}
_MAX_LISTED = 10


def effect(fault: CallFault, calls: Sequence[Call]) -> Observation:
    """Whether the fault has affected one of the calls."""
    caller, target = fault.dependency
    count = sum(call.fault == str(fault) for call in calls)
    if count:
        return Observation(
            holds=True,
            seen=f"calls from {caller} to {target} were {_EFFECTS[fault.action]}: {count}",
        )

    unaffected = [
        call
        for call in calls
        if is_same_name(call.dependency.caller, caller)
        and is_same_name(call.dependency.target, target)
    ]
    if not unaffected:
        return Observation(holds=False, seen=f"{caller} made no call to {target}")

    summary = f"`{fault}` did not apply to what the proxy saw: {_list_calls(unaffected)}"
    return Observation(holds=False, seen="; ".join([summary, *_reasons(fault, unaffected)]))


def _list_calls(calls: Sequence[Call]) -> str:
    """Returns the number of calls of each operation, and of connections without operations."""
    operations = Counter(call.operation for call in calls if call.operation)
    entries = [f"{operation} (calls: {count})" for operation, count in operations.most_common()]

    connections = {(call.pod, call.connection): call for call in calls if not call.operation}
    protocols = Counter("TLS" if call.protocol == "tls" else "TCP" for call in connections.values())
    entries += [f"{protocol} (connections: {count})" for protocol, count in protocols.items()]
    return listed(entries, limit=_MAX_LISTED)


def _reasons(fault: CallFault, calls: Sequence[Call]) -> Iterator[str]:
    """Yields what may explain why a fault has affected none of the calls to its target."""
    protocols = {call.protocol for call in calls}
    if protocols & {"tcp", "tls"}:
        if fault.action == "status":
            yield "a status needs HTTP or gRPC without TLS"
        elif fault.operation:
            yield "with plain TCP and TLS, the proxy sees no operations, and can only count connections"
        elif fault.nth:
            yield "with plain TCP and TLS, `call N` counts connections, not requests"

    if fault.action == "drop-response":
        if "tls" in protocols:
            yield "with TLS, the proxy cannot tell a response from the handshake, so it drops none"
        elif any(call.outcome != "answered" and not call.status for call in calls):
            yield "a response is dropped only once the server has sent it"

    if fault.nth and len({call.pod for call in calls}) > 1:
        yield "each pod of the caller counts its own calls"
    if any(call.fault for call in calls):
        yield "some calls got another fault, and a call gets only one"


def require_effect(faults: Iterable[CallFault], calls: Sequence[Call]) -> None:
    """Raises `Inconclusive` unless each fault has affected one of the calls."""
    for fault in faults:
        observation = effect(fault, calls)
        if not observation.holds:
            raise Inconclusive(f"the fault had no effect: {observation.seen}")


class CallsEngine:
    """Runs the actions of the block ``calls`` (see `pytest_k8sha.experiments.faults.engine`)."""

    name = "calls"

    def __init__(self, cluster: ConnectedCluster) -> None:
        self._cluster = cluster
        self._undo = ExitStack()
        self._pods: list[Object] = []

    def _workloads(self, order: ExperimentSpec) -> tuple[Application, list[Object]]:
        """Reads the experiment's namespace. Returns its workloads, and the pods of the caller."""
        application = Application(self._cluster, lambda _: [])
        application.namespaces = [order.spec.calls.namespace] if order.spec.calls else []
        application.refresh()
        return application, application.pods_of(order.spec.call_fault.dependency.caller)

    def resolve(self, order: ExperimentSpec) -> Candidates:
        application, callers = self._workloads(order)
        self._pods = [pod for workload in application.workloads for pod in workload.pods]
        names = ", ".join(sorted(workload.name for workload in application.workloads)) or "none"
        instead = f"`from` names no running workload (running: {names})"
        return Candidates(
            tuple(map(preflight.pod_target, callers)), len(self._pods), "running pods", instead
        )

    def risks(self, order: ExperimentSpec, chosen: tuple[Target, ...]) -> Mapping[str, list[str]]:  # noqa: ARG002
        """The pods keep running, so only a system namespace is a risk."""
        risks = preflight.pod_risks(self._pods, [], [target.uid for target in chosen])
        return {"system": risks["system"]}

    def steady(self, order: ExperimentSpec) -> Observation:
        _, pods = self._workloads(order)
        caller = order.spec.call_fault.dependency.caller
        ready = sum(map(is_serving, pods))
        return Observation(
            holds=0 < ready == len(pods), seen=f"{ready} of {len(pods)} pods of {caller} are ready"
        )

    def inject(self, plan: Plan) -> None:
        self._proxy = Proxy(self._cluster, foreign=True)  # the preflight check has decided that
        self._undo.callback(self._proxy.stop)
        self._proxy.add_namespaces(target.namespace for target in plan.targets)
        self._proxy.callers([plan.order.spec.call_fault])
        self._undo.enter_context(self._proxy.injected([plan.order.spec.call_fault]))

    def observe(self, plan: Plan) -> Observation:
        self._proxy.sync()
        return effect(plan.order.spec.call_fault, self._proxy.calls())

    def lasts(self, plan: Plan) -> bool:  # noqa: ARG002 - part of the Protocol
        return True

    def recover(self, plan: Plan) -> None:  # noqa: ARG002 - part of the Protocol
        self._undo.close()


class _TestCallsEngine(CallsEngine):
    """Injects faults with the proxy of a test, which outlives them. The calls come only from the block of the
    experiment, so the test decides what is steady, and checks the effect after the block."""

    def __init__(
        self, cluster: ConnectedCluster, proxy: Proxy, faults: Sequence[CallFault]
    ) -> None:
        super().__init__(cluster)
        self._proxy = proxy
        self._faults = faults

    def resolve(self, order: ExperimentSpec) -> Candidates:  # noqa: ARG002 - it has only the first fault
        targets = set(map(preflight.pod_target, self._proxy.callers(self._faults)))
        return Candidates(tuple(targets), len(targets), "calling pods")

    def steady(self, order: ExperimentSpec) -> Observation:  # noqa: ARG002 - part of the Protocol
        return Observation(holds=True, seen="the test checks its own workloads")

    def inject(self, plan: Plan) -> None:  # noqa: ARG002 - part of the Protocol
        self._undo.enter_context(self._proxy.injected(self._faults))

    def observe(self, plan: Plan) -> Observation:
        self._proxy.sync()
        return Observation(holds=True, seen=f"the proxy intercepts the calls of {plan.names}")


def experiment_of(
    cluster: ConnectedCluster, proxy: Proxy, faults: Sequence[CallFault]
) -> Experiment:
    """Returns an experiment that keeps faults of a test in effect."""
    first = faults[0]
    calls = {"namespace": "", "from": first.dependency.caller, "to": first.dependency.target}
    latency = first.value if first.action == "delay" else None
    spec = experiment_spec(
        "break-calls", first.action, calls=calls, latency=latency, blastRadius="100%"
    )

    # The test asks how the application copes. A killed pod that cannot start without its dependency must fail it.
    return Experiment(cluster, spec, _TestCallsEngine(cluster, proxy, faults), encloses=False)
