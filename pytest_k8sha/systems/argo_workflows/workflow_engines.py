"""Starts an Argo workflow for a drill, and reads its result."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.extension import WorkflowEngine, WorkflowStatus, redact_text
from pytest_k8sha.systems.argo_workflows import API_VERSION, GROUP, KINDS, definitions

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Object

INSTANCE_LABEL = "workflows.argoproj.io/controller-instanceid"


def _parameters(definition: Object, cluster: ConnectedCluster | None) -> set[str] | None:
    """Returns the names of the parameters that a workflow accepts.

    Returns None if they are in a template on the cluster, and there is no cluster to read.
    """
    spec, _ = definitions.spec_of(definition)
    names = set(definitions.parameters(spec, "arguments"))
    for template, _ in definitions.templates(definition):
        if template["name"] == spec.get("entrypoint"):
            names |= set(definitions.parameters(template, "inputs"))

    reference = spec.get("workflowTemplateRef")
    if not reference:
        return names
    if cluster is None:
        return None

    kind, name, namespace = definitions.target(
        reference, definition["metadata"].get("namespace", "")
    )
    referenced = cluster.resource(API_VERSION, kind).get(name, namespace)
    return names | (_parameters(referenced, None) or set())


def _new_run(definition: Object, values: Mapping[str, str]) -> Object:
    """Returns a Workflow that runs a definition with these parameter values.

    A template on the cluster is referred to, because the controller can be configured to allow
    nothing else.
    """
    kind = definition["kind"]
    metadata = definition["metadata"]
    spec, _ = definitions.spec_of(definition)
    if kind.endswith("Template") and "uid" in metadata:
        spec = {
            "workflowTemplateRef": {
                "name": metadata["name"],
                "clusterScope": kind == "ClusterWorkflowTemplate",
            }
        }

    parameters = definitions.parameters(spec, "arguments") | {
        k: {"name": k, "value": v} for k, v in values.items()
    }
    arguments = {**(spec.get("arguments") or {}), "parameters": list(parameters.values())}
    labels = {
        key: value for key, value in (metadata.get("labels") or {}).items() if key == INSTANCE_LABEL
    }
    # The controller would delete a finished workflow with a short TTL before its result is read.
    spec = {key: value for key, value in spec.items() if key != "ttlStrategy"} | {
        "arguments": arguments
    }
    return {
        "apiVersion": API_VERSION,
        "kind": "Workflow",
        "metadata": {"labels": labels},
        "spec": spec,
    }


def _status(run: Object) -> WorkflowStatus:
    """Returns whether a Workflow has succeeded, with up to three of the steps that have not."""
    status = run.get("status") or {}
    phase = status.get("phase")
    if not phase:
        return WorkflowStatus(None, "no workflow controller has started it")

    steps = []
    for node in (status.get("nodes") or {}).values():
        is_step = node["type"] in {"Pod", "HTTP", "Suspend", "Plugin"}
        if is_step and node.get("phase", "Succeeded") != "Succeeded":
            steps.append(_describe_step(node))

    message = "; ".join(steps[:3]) or redact_text(status.get("message")) or f"its phase is {phase}"
    succeeded = {"Succeeded": True, "Failed": False, "Error": False}.get(phase)
    return WorkflowStatus(succeeded, message)


def _describe_step(node: Object) -> str:
    state = f"step {node['displayName']} is {node['phase']}"
    if node.get("message"):
        return f"{state} ({redact_text(node['message'])})"
    return state


WORKFLOW_ENGINES = [
    WorkflowEngine(
        api_group=GROUP, kinds=KINDS, parameters=_parameters, new_run=_new_run, status=_status
    )
]
