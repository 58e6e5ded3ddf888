"""The lint rules of Argo Workflows, and how a drill submits a workflow."""

from __future__ import annotations

import pytest
import yaml

from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.systems.argo_workflows import SYSTEM
from pytest_k8sha.systems.argo_workflows.workflow_engines import INSTANCE_LABEL, WORKFLOW_ENGINES

GOOD = (SYSTEM.fixtures / "good.yaml").read_text()
(ENGINE,) = WORKFLOW_ENGINES
WORKFLOW = {
    "kind: WorkflowTemplate\nmetadata: {name: repair": "kind: Workflow\nmetadata: {generateName: repair-"
}
STEPS = "  templates:\n  - name: all\n    steps: [[{name: a, %s}]]\n"
DAG = "  templates:\n  - name: all\n    dag: {tasks: [{name: a, %s}]}\n"
INPUT = {"  - name: notify\n": "  - name: notify\n    inputs: {parameters: [{name: text}]}\n"}


def changed(replacements):
    text = GOOD
    for old, new in replacements.items():
        assert old in text
        text = text.replace(old, new)
    return text


REJECTED = {
    "undefined-template:respnd": {"entrypoint: respond": "entrypoint: respnd"},
    "undefined-template:tell": {"  templates:\n": STEPS % "template: tell"},
    "undefined-template:page": {
        "  templates:\n": STEPS % "templateRef: {name: repair, template: page}"
    },
    "undefined-parameter:deployment": {
        "workflow.parameters.deployment": "inputs.parameters.deployment"
    },
    "undefined-parameter:ns": {**WORKFLOW, "parameters.namespace": "parameters.ns"},
    "missing-argument:text": {**INPUT, "  templates:\n": STEPS % "template: notify"},
    "no-entrypoint": {**WORKFLOW, "  entrypoint: respond\n": ""},
    "undefined-task:b": {"  templates:\n": DAG % "template: notify, dependencies: [b]"},
}
OTHERS = {
    "ignored-failure": {"        set -e\n": ""},
    "default-service-account": {"  serviceAccountName: responder\n": ""},
    "no-exit-handler": {"  onExit: notify\n": ""},
    "no-deadline": {"  activeDeadlineSeconds: 300\n": ""},
    "runs-once": {"kind: WorkflowTemplate": "kind: Workflow"},
    "checks-nothing": {
        "  templates:\n": "  templates:\n  - {name: detect, container: {image: a, command: [sh, -c, echo down]}}\n"
    },
    "sends-nothing": {"[curl, ": "[echo, "},
    "workflow-namespace": {
        '-n "$NAMESPACE" scale deployment "$DEPLOYMENT"': "scale deploy {{workflow.parameters.deployment}}"
    },
}


def codes(text):
    result = lint(files.Texts([files.Text("workflow.yaml", text)]))
    assert [rule for rule, _, _ in result.unknown] == ["LNT-115"] * ("name: elsewhere" in text)
    return [finding.code for finding in result.findings]


@pytest.mark.parametrize(
    "replacements",
    [
        {},
        WORKFLOW,
        {"        set -e\n": "", "command: [sh]": "command: [sh, -e]"},
        {"        set -e\n": "", "        echo repaired\n": ""},
        {"echo repaired": "sh -c 'echo repaired'"},
        {"parameters.namespace": "parameters.from-the-caller"},
        {"  templates:\n": STEPS % "templateRef: {name: elsewhere, template: page}"},
    ],
)
def test_a_good_workflow_has_no_finding(replacements) -> None:
    assert codes(changed(replacements)) == []


@pytest.mark.parametrize(("code", "replacements"), [*REJECTED.items(), *OTHERS.items()])
def test_each_mistake_is_found(code, replacements) -> None:
    assert codes(changed(replacements)) == [code]


def test_a_stored_template_is_referred_to_and_a_file_is_copied() -> None:
    *_, template = yaml.safe_load_all(GOOD)
    template["metadata"]["labels"] = {INSTANCE_LABEL: "ops", "team": "shop"}
    copied = ENGINE.new_run(template, {"deployment": "web"})
    assert {"name": "deployment", "value": "web"} in copied["spec"]["arguments"]["parameters"]
    assert (len(copied["spec"]["templates"]), copied["metadata"]["labels"]) == (
        2,
        {INSTANCE_LABEL: "ops"},
    )
    template["metadata"]["uid"] = "1"
    assert ENGINE.new_run(template, {"deployment": "web"})["spec"] == {
        "workflowTemplateRef": {"name": "repair", "clusterScope": False},
        "arguments": {"parameters": [{"name": "deployment", "value": "web"}]},
    }


def test_only_the_phase_succeeded_is_a_success() -> None:
    phases = ("", "Pending", "Running", "Succeeded", "Failed", "Error")
    results = [ENGINE.status({"status": {"phase": phase}}).succeeded for phase in phases]
    assert results == [None, None, None, True, False, False]
