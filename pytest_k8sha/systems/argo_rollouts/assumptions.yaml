system: Argo Rollouts
source: https://github.com/argoproj/argo-rollouts
versions: [v1.9.1]
groups: [argoproj.io]
page: availability.md
read: Rollouts, as workloads
assumed:
  hash:
    is: rollouts-pod-template-hash
    at: pkg/apis/rollouts/v1alpha1/types.go
    says: the label of a revision's pods, also in the selectors of the Rollout's Services
  template:
    is: workloadRef
    at: pkg/apis/rollouts/v1alpha1/types.go
    says: names the Deployment that holds the pod template
  pauses:
    is: pauseConditions
    at: pkg/apis/rollouts/v1alpha1/types.go
    says: the pauses at steps of the strategy, with their start times
  deadline:
    is: progressDeadlineSeconds
    at: https://github.com/argoproj/argo-rollouts/blob/9f8d111d8f8e3e88b6d7f8bbdf62fd3cd863ef9d/pkg/apis/rollouts/validation/validation.go
    says: must be more than `minReadySeconds`
not_judged:
- analyses, experiments and traffic routers; k8sha's experiments do not update a Rollout
- not run against the real program
