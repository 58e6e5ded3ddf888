"""Implements the apply, wait, switch, command and notify steps."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.manifests import in_order
from pytest_k8sha.clusters.verbs import conditions
from pytest_k8sha.clusters.verbs.references import ObjectName
from pytest_k8sha.clusters.verbs.sources import package_format
from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.errors import ProgramFailed, WaitTimeout
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.drills import command_masks
from pytest_k8sha.drills.context import Context, StepOutcome
from pytest_k8sha.drills.spec import Condition, DrillStep, Location
from pytest_k8sha.experiments.failover.mechanisms.base import SwitchRefused
from pytest_k8sha.experiments.probes.outage import Fault

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.steady_query import SteadyQuery


def apply(context: Context, step: DrillStep, location: Location) -> StepOutcome:
    """Applies the step's manifests."""
    cluster = context.environment.cluster(step.cluster)
    namespace = step.namespace or "default"
    source = context.drill.path.parent / (step.apply or "")
    manifests = context.drill.manifests[location]

    # Render a package again: the validation did so without the version and the APIs of the cluster.
    package = package_format(source)
    if package:
        rendered = package.render(
            source, namespace, context.drill.spec.values, client=cluster.client
        )
        manifests = in_order(rendered)

    objects = cluster.apply(manifests, namespace)
    verdict = Verdict.PASSED if objects else Verdict.INCONCLUSIVE
    return StepOutcome(f"{len(objects)} objects applied", verdict)


def wait(context: Context, step: DrillStep) -> StepOutcome:
    """Waits for a time, for a condition of an object, or until the service is up."""
    if isinstance(step.wait, float):
        context.wait(lambda: False, step.wait)
        return StepOutcome(f"waited {text_of(step.wait)}")
    if isinstance(step.wait, Condition):
        return _await_object(context, step, step.wait)
    if context.await_recovery(clock.now(), step.timeout):
        return StepOutcome("the service is up")

    # The missed RTO is the finding.
    verdict = Verdict.NOT_EVALUATED if context.is_overdue() else Verdict.INCONCLUSIVE
    return StepOutcome(f"the service did not recover in time; {context.monitor.state()}", verdict)


def _await_object(context: Context, step: DrillStep, condition: Condition) -> StepOutcome:
    client = context.environment.cluster(step.cluster).client
    target = ObjectName.parse(client, condition.object, step.namespace or "default")
    goal = conditions.parse(condition.condition)
    state = ""

    def is_reached() -> bool:
        nonlocal state
        reached, state = goal.judge(target.find())
        return reached

    if context.wait(is_reached, step.timeout, interval=0.2):
        return StepOutcome(f"{condition.object}: {state}")

    return StepOutcome(f"{condition.object} after {text_of(step.timeout)}: {state}", Verdict.FAILED)


def await_query(context: Context, step: DrillStep, query: SteadyQuery) -> StepOutcome:
    """Waits until a query of the monitoring holds. The step is inconclusive if the query ends without data."""
    start = clock.now()  # older samples may precede the fault
    has_data = False
    state = ""

    def is_met() -> bool:
        nonlocal has_data, state
        holds, state = query.observe(start)
        has_data = holds is not None
        return bool(holds)

    if context.wait(is_met, step.timeout, interval=1.0):
        return StepOutcome(state)

    verdict = Verdict.FAILED if has_data else Verdict.INCONCLUSIVE
    return StepOutcome(f"after {text_of(step.timeout)}: {state}", verdict)


def switch(context: Context, step: DrillStep, member: str) -> StepOutcome:
    """Makes ``member`` active through the failover mechanism. ``failback`` stands for the first member."""
    failover = context.environment.failover
    deadline = clock.Deadline(step.timeout)
    mechanism = failover.mechanism
    destination = failover.primary if member == "failback" else member

    def is_active() -> bool:
        return mechanism.status().active == destination

    def request_switch() -> bool:
        start = clock.now()
        if member == "failback":
            mechanism.failback()
        else:
            mechanism.switch(member)

        # A switch can interrupt the service, so the recovery from it is measured like that from a fault.
        fault = Fault(step.name, start, clock.now())
        if context.armed:
            context.monitor.mark(fault)
            context.fault = context.fault or fault
        return True

    if is_active():
        return StepOutcome(f"{destination} is already active")

    try:
        # A mechanism refuses until the member has caught up.
        context.wait(request_switch, deadline.left, interval=1.0)
    except WaitTimeout as error:
        if not isinstance(error.__cause__, SwitchRefused):
            raise
        summary = f"the mechanism refused for {text_of(step.timeout)}: {error.last}"
        return StepOutcome(summary, Verdict.FAILED)

    if context.wait(is_active, deadline.left, interval=0.5):
        return StepOutcome(f"{destination} is active")

    summary = f"the mechanism accepted the command, but {destination} is not active"
    return StepOutcome(summary, Verdict.FAILED)


def command(context: Context, step: DrillStep, argv: list[str]) -> StepOutcome:
    """Runs a command. Its output may contain secrets, so only the end is recorded, and only on failure."""
    env = dict(os.environ)
    if context.drill.clusters:  # never the operator's current context, which may be any cluster
        name = context.drill.cluster_name(step.cluster)
        env["KUBECONFIG"] = (
            str(context.environment.cluster(name).kubeconfig) if name else os.devnull
        )

    try:
        completed = processes.run(
            argv,
            timeout=step.timeout,
            env=env,
            cwd=context.drill.path.parent,
            check=False,
            whole=True,
            die_with_parent=True,
            watch=lambda _: context.check(),
        )
    except ProgramFailed as error:
        return StepOutcome(error.problem, Verdict.INCONCLUSIVE)

    summary = f"{argv[0]} ended with exit code {completed.code}"
    if not completed.code:
        return StepOutcome(summary)

    output = completed.stderr.strip() or completed.stdout.strip()
    # Redact before truncating: a cut secret would not be recognized.
    tail = command_masks.mask_in(context.recorder.redactor.text(output), argv)[-300:]
    if tail:
        summary = f"{summary}: {tail}"
    return StepOutcome(summary, Verdict.FAILED)


def notify(context: Context, step: DrillStep, text: str, step_id: str) -> StepOutcome:
    """Sends a message to the drill's receivers. A failed delivery is recorded as a deviation."""
    deliveries = context.notify("step", step.name, text)
    failures = [delivery for delivery in deliveries if delivery.error]
    for delivery in failures:
        context.recorder.event("deviation", str(delivery), step=step_id)

    summary = (
        f"{len(deliveries) - len(failures)} of {len(deliveries)} receivers accepted the message"
    )
    return StepOutcome(summary, Verdict.NOT_EVALUATED if failures else Verdict.PASSED)
