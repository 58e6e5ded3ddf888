"""The workflow step: what is refused before the drill starts, and how a workflow's result is judged."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills import files
from pytest_k8sha.drills.step_kinds import workflows
from pytest_k8sha.experiments.failover.workflow_engines import WorkflowStatus
from pytest_k8sha.systems.argo_workflows import SYSTEM
from tests.drill_files import drill_file

GOOD = SYSTEM.fixtures / "good.yaml"
HEAD = "clusters: {east: {}}\nimpact: disrupt\nprobe: {ready: deployment/web}\n"


def load(folder, workflow, head=HEAD):
    return files.load(
        drill_file(folder, f"{head}steps:\n- {{name: respond, workflow: {workflow}}}")
    )


def test_only_the_workflow_of_a_file_is_loaded(tmp_path) -> None:
    drill = load(tmp_path, f"{{file: {GOOD}, parameters: {{deployment: web}}, webhook: webhook}}")
    assert [obj["kind"] for obj in drill.manifests["steps", 0]] == ["WorkflowTemplate"]


@pytest.mark.parametrize(
    ("workflow", "head", "cause"),
    [
        (f"{{file: {GOOD}, parameters: {{deploymnet: web}}}}", HEAD, "deploymnet"),
        (f"{{file: {GOOD}, webhook: slack}}", HEAD, "slack"),
        (f"{{file: {SYSTEM.fixtures / 'crd.yaml'}}}", HEAD, "WorkflowTemplate"),
        (f"{{file: {GOOD}, template: workflowtemplate/repair}}", HEAD, "file and template"),
        ("{template: workflowtemplate/repair}", HEAD.replace("disrupt", "exercise"), "disrupt"),
        ("{template: workflowtemplate/repair}", "clusters: {east: {}}\nimpact: disrupt\n", "probe"),
    ],
)
def test_a_step_that_cannot_work_is_refused(tmp_path, workflow, head, cause) -> None:
    with pytest.raises(FileProblems, match=cause):
        load(tmp_path, workflow, head)


@pytest.mark.parametrize(
    ("succeeded", "recovered", "repairable", "verdict"),
    [
        (True, True, True, Verdict.PASSED),
        (True, False, True, Verdict.FAILED),
        (False, True, True, Verdict.FAILED),
        (False, False, True, Verdict.FAILED),
        (False, False, False, Verdict.PASSED),
        (True, False, False, Verdict.FAILED),
        (True, True, False, Verdict.INCONCLUSIVE),
        (False, True, False, Verdict.INCONCLUSIVE),
    ],
)
def test_the_result_must_agree_with_the_probe(succeeded, recovered, repairable, verdict) -> None:
    def judged(notified):
        status = WorkflowStatus(succeeded, "")
        return workflows.judge(
            status, recovered=recovered, notified=notified, repairable=repairable
        )[0]

    without_notification = Verdict.FAILED if verdict is Verdict.PASSED else verdict
    assert [judged(notified) for notified in (True, None, False)] == [
        verdict,
        verdict,
        without_notification,
    ]
