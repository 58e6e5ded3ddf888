"""Applies the linter's rules for Polaris to the webhook of a cluster. Read-only."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.core.errors import SystemAbsent
from pytest_k8sha.extension import Cause, ObjectRef, Problem, Scope, check, value_at
from pytest_k8sha.models.admission.admission_rules import API
from pytest_k8sha.models.workloads.resource_checks import evaluate_object
from pytest_k8sha.systems.polaris import WEBHOOK, lint_rules

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Container, Finding, Judge, Object


@check(
    "TEN-PLR-001",
    "Polaris denies pods that reach their node, and no tenant can exempt its own",
    severity="medium",
    impact="observe",
    why="By default an annotation or a workload's name switches the checks off, and host paths only cause a warning "
    "in the webhook's log.",
    remedy="Change the values of Polaris's chart as the finding describes.",
    controls=controls.ADMISSION_POLICY,
    requires=["kind:validatingwebhookconfigurations.admissionregistration.k8s.io"],
    causes=[Cause("polaris-admits", "exposed", "{object} {lets|let} tenants get past Polaris")],
    reads=["validatingwebhookconfigurations.admissionregistration.k8s.io"],
)
def check_webhook(judge: Judge, cluster: ConnectedCluster) -> None:
    """Polaris has no API of its own, so the check lists the cluster's webhooks to find
    `polaris.fairwinds.com`. Like `k8sha lint`, it reads the flags of that webhook, its ConfigMap
    and its registration, and reports:

    - the annotation `polaris.fairwinds.com/exempt`, unless a flag disallows it. TEN-POL-006 also
      tries it with dry runs.
    - exemptions without a namespace, which match any workload whose name starts alike.
    - checks for privileges and host access whose severity is not `danger`, and so only warn.
    - workload kinds that the webhook does not see, because it skips their pods.
    - misspelt checks and severities, and settings that only work as flags.

    It is inconclusive if no Deployment in the namespace of the webhook's Service runs the webhook,
    or if its configuration file is not in a ConfigMap.
    """
    registered = []
    for configuration in cluster.snapshot.current(API, "ValidatingWebhookConfiguration"):
        for webhook in configuration.get("webhooks") or []:
            if webhook["name"] == WEBHOOK:
                registered.append((configuration, webhook))
    if not registered:
        raise SystemAbsent(f"there is no webhook {WEBHOOK}")

    for configuration, webhook in registered:
        scope = _installation(cluster, value_at(webhook, "clientConfig.service.namespace"))
        _report(judge, configuration, lint_rules.registration_mistakes(configuration, scope))

        containers: list[Container] = []
        for deployment in scope.objects("apps", "Deployment"):
            containers.extend(lint_rules.webhooks_of(deployment, scope))
        if not containers:
            subject = ObjectRef.for_name(WEBHOOK, "webhook")
            reason = "no Deployment in the namespace of its Service runs polaris webhook"
            judge.inconclusive(subject, reason, related=[configuration])

        for container in containers:
            _report(judge, container.pod.owner, lint_rules.container_mistakes(container))
            if lint_rules.config_path(container) and not lint_rules.config_file(container):
                reason = "its configuration is not in a ConfigMap, and was not read"
                judge.inconclusive(container.pod.owner, reason)


def _installation(cluster: ConnectedCluster, namespace: str | None) -> Scope:
    """Returns the Deployments and ConfigMaps of the webhook's namespace. One that is called by URL has none."""
    objects = {}
    if namespace:
        objects["apps", "Deployment"] = cluster.resource("apps/v1", "Deployment").list(namespace)
        objects["", "ConfigMap"] = cluster.resource("v1", "ConfigMap").list(namespace)
    return Scope(lambda group, kind: objects.get((group, kind), []))


def _report(judge: Judge, obj: Object, mistakes: Iterable[Finding]) -> None:
    problems = (Problem(mistake.seen, mistake.code, remedy=mistake.remedy) for mistake in mistakes)
    judge.add(evaluate_object(obj, lambda _: problems))


CHECKS = [check_webhook]
