"""Checks the workflow templates and CronWorkflows of a cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.conditions import conditions_of
from pytest_k8sha.extension import Cause, NotEvaluated, Problem, Scope, check, redact_text
from pytest_k8sha.lint.engine.finding import severity_of
from pytest_k8sha.models.workloads.objects import subject
from pytest_k8sha.systems.argo_workflows import API_VERSION, GROUP, KINDS, definitions
from pytest_k8sha.systems.argo_workflows.lint_rules import mistakes

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object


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
def check_workflows(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check reads each WorkflowTemplate, ClusterWorkflowTemplate and CronWorkflow. It fails for:

    - the errors of LNT-100 to LNT-102;
    - a template or service account that the object names, and that does not exist;
    - the condition `SpecError` or `SubmissionError` of a CronWorkflow.

    An object that lacks a required field, or has one of the wrong type, is inconclusive.
    """
    served = {kind.kind for kind in cluster.kinds if kind.group == GROUP}
    stored = {
        kind: cluster.resource(API_VERSION, kind).list() for kind in KINDS[1:] if kind in served
    }
    if not any(stored.values()):
        raise NotEvaluated("there is no WorkflowTemplate, ClusterWorkflowTemplate or CronWorkflow")

    scope = Scope(lambda group, kind: stored.get(kind, []) if group == GROUP else [])
    accounts = {subject(account) for account in cluster.resource("v1", "ServiceAccount").list()}
    for objects in stored.values():
        for obj in objects:
            _judge_workflow(judge, obj, scope, accounts)


def _judge_workflow(judge: Judge, obj: Object, scope: Scope, accounts: Collection[str]) -> None:
    """Reports all mistakes of one object in one finding."""
    try:
        errors = [finding for finding in mistakes(obj, scope) if severity_of(finding) == "error"]
        found = [Problem(error.seen, error.code, remedy=error.remedy) for error in errors]
        found += _missing_templates(obj, scope)
        found += _missing_accounts(obj, accounts)
        found += _submission_errors(obj)
    except AttributeError, LookupError, TypeError:  # the minimal CRDs have no schema
        judge.inconclusive(obj, "a required field is missing, or a field has the wrong type")
        return

    if not found:
        judge.passed(obj, "its templates, parameters and service accounts exist")
        return

    codes = dict.fromkeys(mistake.code for mistake in found)
    messages = dict.fromkeys(mistake.message for mistake in found)
    remedies = dict.fromkeys(mistake.remedy for mistake in found)
    judge.failed(obj, seen="; ".join(messages), remedy="; ".join(remedies), code=",".join(codes))


def _missing_templates(obj: Object, scope: Scope) -> Iterator[Problem]:
    namespace = obj["metadata"].get("namespace", "")
    for reference in definitions.references(obj):
        kind, name, home = definitions.target(reference, namespace)
        # A ClusterWorkflowTemplate uses the objects of the namespace in which it is submitted.
        is_known = "{{" not in name and (namespace or reference.get("clusterScope"))
        if is_known and name not in scope.by_name(GROUP, kind, home):
            message = f"{kind} {name} does not exist"
            yield Problem(message, f"missing-template:{name}", remedy=f"create {kind} {name}")


def _missing_accounts(obj: Object, accounts: Collection[str]) -> Iterator[Problem]:
    spec, _ = definitions.spec_of(obj)
    templates = [template for template, _ in definitions.templates(obj)]
    namespace = obj["metadata"].get("namespace", "")
    for part in (spec, *templates):
        name = part.get("serviceAccountName", "")
        is_known = name and namespace and "{{" not in name
        if is_known and f"ServiceAccount {namespace}/{name}" not in accounts:
            message = f"ServiceAccount {name} does not exist"
            yield Problem(
                message, f"missing-service-account:{name}", remedy="create it, with its roles"
            )


def _submission_errors(obj: Object) -> Iterator[Problem]:
    for condition in conditions_of(obj):
        if condition["type"] in {"SpecError", "SubmissionError"} and condition["status"] == "True":
            message = f"the controller reports {redact_text(condition.get('message'))}"
            yield Problem(message, "not-submitted", remedy="correct the CronWorkflow")


CHECKS = [check_workflows]
