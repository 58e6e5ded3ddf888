Workflow.argoproj.io WorkflowTemplate.argoproj.io CronWorkflow.argoproj.io:
  references:
  - at: spec{,.workflowSpec}.{workflowTemplateRef,templates[].steps[][].templateRef,templates[].dag.tasks[].templateRef}[!clusterScope].name
    to: WorkflowTemplate.argoproj.io
    confused_with: ClusterWorkflowTemplate.argoproj.io
    effect: the workflow does not start
  - at: spec{,.workflowSpec}.{workflowTemplateRef,templates[].steps[][].templateRef,templates[].dag.tasks[].templateRef}[clusterScope].name
    to: ClusterWorkflowTemplate.argoproj.io
    confused_with: WorkflowTemplate.argoproj.io
    effect: the workflow does not start
  - {at: "spec{,.workflowSpec}.serviceAccountName", to: ServiceAccount, built_in: [default], effect: no pod is created}
CronWorkflow.argoproj.io:
  schedules:
  - {at: "spec.{schedule,schedules[]}", severity: error, effect: no workflow starts}
