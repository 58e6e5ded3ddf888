"""Runs a fault of a test on members of a workload."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager, nullcontext
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.text import listed
from pytest_k8sha.experiments.faults.blocks import empty_block, failover
from pytest_k8sha.experiments.faults.engines.pods import selection_of
from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.experiment import Experiment, running_on
from pytest_k8sha.experiments.faults.namespaces import with_fields
from pytest_k8sha.experiments.faults.spec import ExperimentSpec, experiment_spec

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.blocks.members import Members, WorkloadMembers

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

_EFFECTS = {
    "container-kill": "killed",
    "delete": "deleted",
    "freeze": "frozen",
    "stop": "lost",
    "power-loss": "cut off from power",
}
"""How the timeline names each action."""


def spec_of(
    verb: str,
    action: str,
    *,
    container: str = "",
    process: str = "",
    accept: Collection[str] = (),
    **fields: Any,
) -> ExperimentSpec:
    """Returns the spec of the method ``verb``, still without its targets. ``fields`` are those of an experiment file.

    Raises `UsageError` for an invalid argument.
    """
    pods = {"namespaces": [""], "container": container, "process": process}
    risks = ["outage", "budget", *([accept] if isinstance(accept, str) else accept)]
    name = verb.replace("_", "-")
    try:
        return experiment_spec(name, action, pods=pods, blastRadius="100%", accept=risks, **fields)
    except ValidationError as error:
        first = error.errors()[0]
        argument = next(iter(first["loc"][1:]), "arguments")
        raise UsageError(f"`{verb}` got an invalid {argument}: {first['msg']}") from None


@contextmanager
def injected(
    workload: WorkloadMembers, members: Members, spec: ExperimentSpec, *, is_empty: bool = False
) -> Iterator[list[str]]:
    """Keeps the fault in effect during the block, and yields the names of its pods. ``is_empty`` says that the test
    does nothing in the block."""
    cluster = workload.cluster
    pods = workload.select(members)
    ready_before = list(filter(is_serving, workload.pods())) if is_empty else []
    names = [name_of(pod) for pod in pods]

    targeted = _with_targets(cluster, spec, pods)
    experiment = Experiment(cluster, targeted, engine_for(cluster, targeted))
    is_block = targeted.spec.action in {"stop", "freeze"}
    is_partly_frozen = spec.spec.action == "freeze" and selection_of(spec).process
    until_failover = (
        failover.awaited(workload, members, names) if is_partly_frozen else nullcontext()
    )
    with experiment.announced(_title(spec, names), is_block=is_block), until_failover:
        yield names

    await_workload(workload)
    if is_empty:
        empty_block.require_survivor(workload, ready_before, pods)


def await_workload(workload: WorkloadMembers) -> None:
    """Waits until a workload is ready after a fault, unless an enclosing fault may prevent that."""
    if workload.workload["kind"] != "Pod" and not running_on(workload.cluster):
        workload.cluster.wait(workload.workload)


def _with_targets(
    cluster: ConnectedCluster, order: ExperimentSpec, pods: list[Object]
) -> ExperimentSpec:
    spec = order.spec
    names = {"namespaces": (pods[0]["metadata"]["namespace"],), "names": tuple(map(name_of, pods))}
    fields: dict[str, Any] = {"pods": spec.choice.model_copy(update=names)}

    # Deleting the pod without a grace period is the closest fault that any cluster allows.
    needed = {"container-kill": "faults:containers", "stop": "nodes:real"}.get(spec.action)
    if needed and cluster.capabilities.missing([needed]):
        fields["action"] = "kill"

    if spec.action in {"stop", "delete", "signal"}:
        grace = max(pod["spec"].get("terminationGracePeriodSeconds", 0) for pod in pods)
        fields["prove_within"] = grace + (
            spec.prove_within if spec.action == "signal" else READY_TIMEOUT
        )
    return with_fields(order, fields)


def _title(order: ExperimentSpec, names: list[str]) -> str:
    spec = order.spec
    subject = f"pod {names[0]}" if len(names) == 1 else f"pods {listed(names)}"
    verb = "is" if len(names) == 1 else "are"
    if spec.pods and spec.pods.process:
        subject = f"{spec.pods.process} in {subject}"
        verb = "is"

    effect = f"sent SIG{spec.signal}" if spec.action == "signal" else _EFFECTS[spec.action]
    return f"{subject} {verb} {effect}{', with loss of data' if spec.lose_data else ''}"
