"""Implements the apply, wait, switch, command, manual and notify steps."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, cast

from pytest_k8sha.clusters.kube.manifests import in_order
from pytest_k8sha.clusters.verbs import conditions
from pytest_k8sha.clusters.verbs.references import ObjectName
from pytest_k8sha.clusters.verbs.sources import package_format
from pytest_k8sha.core import clock, processes
from pytest_k8sha.core.errors import ProgramFailed, WaitTimeout
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.disaster_recovery.failover.mechanisms.base import SwitchRefused
from pytest_k8sha.drills.checkpoint import Question
from pytest_k8sha.drills.context import Context, Outcome
from pytest_k8sha.drills.spec import Condition, Location, Manual, Step
from pytest_k8sha.faults.chaos.spec import text_of
from pytest_k8sha.faults.probes.outage import Fault

if TYPE_CHECKING:
    from pytest_k8sha.faults.probes.steady_query import SteadyQuery


def apply(context: Context, step: Step, location: Location) -> Outcome:
    cluster = context.environment.cluster(step.cluster)
    namespace = step.namespace or "default"
    source = context.drill.path.parent / (step.apply or "")
    manifests = context.drill.manifests[location]
    # validation rendered it without the version and the APIs of the cluster.
    package = package_format(source)
    if package:
        manifests = in_order(
            package.render(source, namespace, context.drill.spec.values, client=cluster.client)
        )

    objects = cluster.apply(manifests, namespace)
    return Outcome(
        f"{len(objects)} objects applied", Verdict.PASSED if objects else Verdict.INCONCLUSIVE
    )


def wait(context: Context, step: Step) -> Outcome:
    if isinstance(step.wait, float):
        context.wait(lambda: False, step.wait)
        return Outcome(f"waited {text_of(step.wait)}")
    if isinstance(step.wait, Condition):
        return _await_object(context, step, step.wait)
    if context.await_recovery(clock.now(), step.timeout, settled=True):
        return Outcome("the service is up")

    # The missed RTO is the finding.
    verdict = Verdict.NOT_EVALUATED if context.is_overdue() else Verdict.INCONCLUSIVE
    return Outcome(f"the service did not recover in time; {context.monitor.state()}", verdict)


def _await_object(context: Context, step: Step, condition: Condition) -> Outcome:
    client = context.environment.cluster(step.cluster).client
    target = ObjectName.parse(client, condition.object, step.namespace or "default")
    goal = conditions.parse(condition.condition)
    state = ""

    def is_reached() -> bool:
        nonlocal state
        reached, state = goal.judge(target.find())
        return reached

    if context.wait(is_reached, step.timeout, interval=0.2):
        return Outcome(f"{condition.object}: {state}")

    return Outcome(f"{condition.object} after {text_of(step.timeout)}: {state}", Verdict.FAILED)


def await_query(context: Context, step: Step, query: SteadyQuery) -> Outcome:
    """Accepts only samples from after the start of the step: older ones may precede the fault."""
    start = clock.now()
    holds = cast("bool | None", None)
    state = ""

    def is_met() -> bool:
        nonlocal holds, state
        holds, state = query.observe(start)
        return bool(holds)

    if context.wait(is_met, step.timeout, interval=1.0):
        return Outcome(state)

    return Outcome(
        f"after {text_of(step.timeout)}: {state}",
        Verdict.INCONCLUSIVE if holds is None else Verdict.FAILED,
    )


def switch(context: Context, step: Step, member: str) -> Outcome:
    failover = context.environment.failover
    deadline = clock.Deadline(step.timeout)
    mechanism = failover.mechanism
    destination = failover.first if member == "failback" else member
    if mechanism.status().active == destination:
        return Outcome(f"{destination} is already active")

    def order() -> bool:
        start = clock.now()
        mechanism.failback() if member == "failback" else mechanism.switch(member)
        fault = Fault(step.name, start, clock.now())
        if context.armed:
            context.monitor.faults.append(fault)
            context.fault = context.fault or fault
        return True

    try:
        # A mechanism refuses until the member has caught up.
        context.wait(order, deadline.left, interval=1.0)
    except WaitTimeout as error:
        if isinstance(error.__cause__, SwitchRefused):
            return Outcome(
                f"the mechanism refused for {text_of(step.timeout)}: {error.last}", Verdict.FAILED
            )
        raise

    if context.wait(lambda: mechanism.status().active == destination, deadline.left, interval=0.5):
        return Outcome(f"{destination} is active")

    return Outcome(
        f"the mechanism accepted the command, but {destination} is not active", Verdict.FAILED
    )


def command(context: Context, step: Step, argv: list[str]) -> Outcome:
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
        return Outcome(error.problem, Verdict.INCONCLUSIVE)

    summary = f"{argv[0]} ended with exit code {completed.code}"
    if not completed.code:
        return Outcome(summary)

    output = context.recorder.redactor.text(completed.stderr.strip() or completed.stdout.strip())[
        -300:
    ]
    return Outcome(f"{summary}: {output}" if output else summary, Verdict.FAILED)


def manual(context: Context, step: Step, prompt: Manual, step_id: str) -> Outcome:
    person = getattr(context.drill.spec.people, prompt.by) if prompt.by else ""
    question = Question(step=step_id, text=prompt.question, person=person, expect=prompt.expect)
    context.checkpoint.ask(question)
    context.recorder.say(
        f"question {step_id}: {prompt.question} (k8sha drill answer TEXT --name NAME)"
    )
    try:
        answer = context.wait(lambda: context.checkpoint.answer_to(question), step.timeout)
    finally:
        context.checkpoint.withdraw(question)

    if answer is None:
        return Outcome(f"no answer within {text_of(step.timeout)}", Verdict.INCONCLUSIVE)

    fields = {
        "answer": answer.text,
        "answered_by": answer.name,
        "answered_at": context.recorder.wall(),
    }
    if prompt.expect and answer.text.casefold() != prompt.expect.casefold():
        return Outcome(f"the answer is not {prompt.expect!r}", Verdict.FAILED, fields=fields)

    return Outcome("answered", fields=fields)


def notify(context: Context, step: Step, text: str, step_id: str) -> Outcome:
    deliveries = context.notify("step", step.name, text)
    failures = [delivery for delivery in deliveries if delivery.error]
    for delivery in failures:
        context.recorder.event("deviation", str(delivery), step=step_id)

    summary = (
        f"{len(deliveries) - len(failures)} of {len(deliveries)} receivers accepted the message"
    )
    return Outcome(summary, Verdict.NOT_EVALUATED if failures else Verdict.PASSED)
