system: Argo Workflows
source: https://github.com/argoproj/argo-workflows
versions: [v4.0.5]
groups: [argoproj.io]
page: drills.md
read: the templates, parameters and scripts of workflows, and the phase of the workflow that a drill starts
levels: [manifests, state, behaviour]
ran: v4.0.5
assumed:
  phases:
    is: [Succeeded, Failed, Error]
    at: pkg/apis/workflow/v1alpha1/workflow_phase.go
    says: the phases of a workflow that has ended
  instance:
    is: workflows.argoproj.io/controller-instanceid
    text: /controller-instanceid
    at: workflow/common/common.go
    says: the label that selects one of several controllers
  conditions:
    is: [SpecError, SubmissionError]
    at: workflow/cron/operator.go
    says: the conditions of a CronWorkflow that could not create its workflow
  validation:
    is: [template name, failed to resolve]
    at: workflow/validate/validate.go
    says: the controller rejects a workflow with an undefined template or parameter before its first step
not_judged:
- artifacts, expressions (`{{=…}}`), `depends` and inline templates
- the `workflowDefaults` of the controller, and the permissions of a service account
- scripts that are not for a shell
