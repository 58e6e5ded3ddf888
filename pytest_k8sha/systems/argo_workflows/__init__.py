"""Support for Argo Workflows."""

from pytest_k8sha.extension import FailoverTool, Lazy, ReadRule, System

GROUP = "argoproj.io"
API_VERSION = f"{GROUP}/v1alpha1"
KINDS = ("Workflow", "WorkflowTemplate", "ClusterWorkflowTemplate", "CronWorkflow")

SYSTEM = System(
    "Argo Workflows",
    __name__,
    reads=[
        ReadRule(
            GROUP, ["clusterworkflowtemplates", "cronworkflows", "workflowtemplates"], ["restore"]
        ),
        ReadRule("", ["serviceaccounts"], ["restore"]),
    ],
    provides=[FailoverTool(workflow_engines=Lazy.part(".workflow_engines:WORKFLOW_ENGINES"))],
)
