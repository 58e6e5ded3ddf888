"""Checks the workflow templates and CronWorkflows of a cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.extension import Cause, NotEvaluated, Scope, check, redact_text
from pytest_k8sha.rules.lint.engine.finding import severity_of
from pytest_k8sha.rules.workloads.objects import subject
from pytest_k8sha.systems.argo_workflows import API_VERSION, GROUP, KINDS, definitions
from pytest_k8sha.systems.argo_workflows.lint_rules import mistakes

if TYPE_CHECKING:
    from pytest_k8sha.extension import Cluster, Judge, Object


@check(
    "RST-WFL-001",
    "Every stored Argo workflow can start, and fails when its verification fails",
    severity="high",
    impact="observe",
    why="The API server accepts a workflow with a missing template or service account. It fails during the incident.",
    remedy="Correct the workflow as the finding describes.",
    requires=[f"kind:workflowtemplates.{GROUP}"],
    causes=[
        Cause(
            "argo-workflows-broken-workflow",
            "loss",
            "{object} cannot start, or cannot report a failure",
        )
    ],
    reads=["serviceaccounts"],
)
def check_workflows(cluster: Cluster, judge: Judge) -> None:
    """It reports the errors of LNT-100 to LNT-102 for all templates and CronWorkflows, and the
    templates and service accounts that they name but that do not exist.
    """
    served = {kind.kind for kind in cluster.kinds if kind.group == GROUP}
    stored = {
        kind: cluster.resource(API_VERSION, kind).list() for kind in KINDS[1:] if kind in served
    }
    if not any(stored.values()):
        raise NotEvaluated("there is no WorkflowTemplate, ClusterWorkflowTemplate or CronWorkflow")

    scope = Scope(lambda group, kind: stored.get(kind, []) if group == GROUP else [])
    accounts = {subject(account) for account in cluster.resource("v1", "ServiceAccount").list()}
    for obj in (obj for objects in stored.values() for obj in objects):
        try:
            errors = [m for m in mistakes(obj, scope) if severity_of(m) == "error"]
            problems = [
                *((m.code, m.seen, m.remedy) for m in errors),
                *_missing(obj, scope, accounts),
            ]
        except (AttributeError, LookupError, TypeError):  # the minimal CRDs have no schema
            judge.inconclusive(obj, "a required field is missing, or a field has the wrong type")
            continue

        if problems:
            codes, messages, remedies = (
                dict.fromkeys(column) for column in zip(*problems, strict=True)
            )
            judge.failed(
                obj, seen="; ".join(messages), remedy="; ".join(remedies), code=",".join(codes)
            )
        else:
            judge.passed(obj, "its templates, parameters and service accounts exist")


def _missing(
    obj: Object, scope: Scope, accounts: Collection[str]
) -> Iterator[tuple[str, str, str]]:
    """Yields the code, message and remedy for each object that is missing. A ClusterWorkflowTemplate uses those of the
    namespace in which it is submitted."""
    (spec, _), templates = definitions.spec_of(obj), definitions.templates(obj)
    namespace = obj["metadata"].get("namespace", "")
    references = [
        call.get("templateRef")
        for template in templates
        for call, _ in definitions.calls(*template)
    ]
    for reference in filter(None, [spec.get("workflowTemplateRef"), *references]):
        kind, name, home = definitions.target(reference, namespace)
        is_known = "{{" not in name and (namespace or reference.get("clusterScope"))
        if is_known and name not in scope.by_name(GROUP, kind, home):
            yield (
                f"missing-template:{name}",
                f"{kind} {name} does not exist",
                f"create {kind} {name}",
            )

    for name in (
        part.get("serviceAccountName", "")
        for part in (spec, *(template for template, _ in templates))
    ):
        if (
            name
            and namespace
            and "{{" not in name
            and f"ServiceAccount {namespace}/{name}" not in accounts
        ):
            message = f"ServiceAccount {name} does not exist"
            yield f"missing-service-account:{name}", message, "create it, with its roles"

    for condition in (obj.get("status") or {}).get("conditions") or []:
        if condition["type"] in {"SpecError", "SubmissionError"} and condition["status"] == "True":
            message = f"the controller reports {redact_text(condition.get('message'))}"
            yield "not-submitted", message, "correct the CronWorkflow"


CHECKS = [check_workflows]
