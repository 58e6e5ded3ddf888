"""Implements the workflow step: starts the team's response workflow while the service is down, and judges it by the
probe, not by the workflow's own result."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.verbs.references import ObjectName
from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.network.addresses import join_host_port
from pytest_k8sha.drills.context import Context, StepOutcome
from pytest_k8sha.experiments.failover.workflow_engines import WorkflowStatus, select

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.drills.spec import DrillStep, Location, Workflow

OBSERVATION = 10.0
"""Seconds that the step watches the service before and after the workflow, in addition to the request timeout."""


def run(context: Context, step: DrillStep, workflow: Workflow, location: Location) -> StepOutcome:
    """Waits for the outage, runs the workflow to its end, and judges it by whether the service
    recovers.
    """
    cluster = context.environment.cluster(step.cluster)
    monitor = context.monitor
    objects = context.drill.manifests.get(location) or [
        ObjectName.parse(cluster.client, workflow.template, step.namespace or "default").get()
    ]
    definition, engine = select(objects, workflow.parameter_names, cluster)
    namespace = definition["metadata"].get("namespace") or step.namespace or "default"
    window = OBSERVATION + max(source.timeout for source in monitor.sources)
    with ExitStack() as stack:
        parameters = dict(workflow.parameters)
        was_notified = None
        if workflow.webhook:
            parameters[workflow.webhook], was_notified = stack.enter_context(receiver(cluster))

        since = clock.now()
        if not context.wait(lambda: monitor.first_failure(since), window):
            return StepOutcome(
                "the workflow was not started, because the service is not down",
                Verdict.INCONCLUSIVE,
            )

        manifest = engine.new_run(definition, parameters)
        name = nonce("k8sha-drill")
        runs = cluster.resource(manifest["apiVersion"], manifest["kind"])
        manifest["metadata"] = {
            **manifest.get("metadata", {}),
            "name": name,
            "namespace": namespace,
        }
        deadline = clock.Deadline(step.timeout)
        status = WorkflowStatus(None, "")

        def has_ended() -> bool:
            nonlocal status
            status = engine.status(runs.get(name, namespace))
            return status.succeeded is not None

        runs.create(manifest)
        try:
            context.wait(has_ended, step.timeout, interval=0.5)
        finally:
            if status.succeeded is None:  # it must not change anything during the rollback
                runs.delete(name, namespace, missing_ok=True)

        if status.succeeded is None:
            summary = f"the workflow did not end within {text_of(step.timeout)}, and was deleted: {status.message}"
            return StepOutcome(summary, Verdict.FAILED)

        ended = clock.now()
        seconds = deadline.spent
        timeout = max(window + monitor.stable, deadline.left if status.succeeded else 0.0)
        recovered = context.await_recovery(ended, timeout)
        if not recovered and monitor.first_failure(clock.now() - window) is None:
            return StepOutcome(
                f"the state of the service is unknown; {monitor.state()}", Verdict.INCONCLUSIVE
            )
        notified = was_notified() if was_notified else None

    verdict, summary = judge(
        status, recovered=recovered, notified=notified, repairable=workflow.expect == "success"
    )
    details = {
        "workflow": f"{namespace}/{name}",
        "seconds": round(seconds, 1),
        "notified": notified,
    }
    return StepOutcome(summary, verdict, details)


def judge(
    status: WorkflowStatus, *, recovered: bool, notified: bool | None, repairable: bool
) -> tuple[Verdict, str]:
    """Returns the verdict and the summary of a workflow that has ended.

    ``repairable`` is whether the drill expects it to succeed. ``notified`` is None if the drill
    does not receive the workflow's notification.
    """
    if status.succeeded and not recovered:
        return (
            Verdict.FAILED,
            "the workflow succeeded, but the service is still down; make it verify the recovery",
        )

    if recovered and not repairable:
        return (
            Verdict.INCONCLUSIVE,
            "the service recovered; use a fault that the workflow cannot repair",
        )

    if repairable and not status.succeeded:
        service = "although the service recovered" if recovered else "and the service is still down"
        return Verdict.FAILED, f"the workflow failed, {service}: {status.message}"

    summary = (
        "the workflow succeeded, and the service is up"
        if repairable
        else "the workflow failed, as expected"
    )
    if notified is None:
        return Verdict.PASSED, f"{summary}; its notification was not checked"
    if notified:
        return Verdict.PASSED, f"{summary}; its notification arrived"

    remedy = "send one in an exit handler, and allow the workflow's pods to reach other namespaces"
    return Verdict.FAILED, f"{summary}, but no notification arrived; {remedy}"


@contextmanager
def receiver(cluster: Cluster) -> Iterator[tuple[str, Callable[[], bool]]]:
    """Runs a pod that logs HTTP requests. Yields a URL of it, and a function that tells whether it was requested."""
    from pytest_k8sha.experiments import tenant_pods
    from pytest_k8sha.experiments.connections.probing import probe_pods

    missing = cluster.capabilities.missing(["nodes:real"])
    if missing:
        error_type = cluster.capabilities.error_type(["nodes:real"])
        raise error_type(f"the receiver of the workflow's notification {missing[0]}")

    pod = probe_pods.pod_of(
        nonce("receiver"), {}, None, tenant_pods.ensure_image(cluster), (probe_pods.CONTROL,)
    )
    namespace = pod["metadata"]["namespace"] = cluster.create_namespace("k8sha-receiver")
    try:
        with tenant_pods.serving(cluster, [pod]) as (running,):
            address, marker = running["status"]["podIP"], nonce("notification")
            url = f"http://{join_host_port(address, probe_pods.CONTROL)}/echo?msg={marker}"
            yield (
                url,
                lambda: marker in cluster.logs(f"pod/{running['metadata']['name']}", namespace),
            )
    finally:
        cluster.delete_namespace(namespace, wait=False)
