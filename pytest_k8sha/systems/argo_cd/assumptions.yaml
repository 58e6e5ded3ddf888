system: Argo CD ApplicationSet
source: https://github.com/argoproj/argo-cd
versions: [v3.4.3, v3.5.1]
groups: [argoproj.io]
page: multi-cluster.md
read: the generators, the template and the status of each ApplicationSet; the status of its Applications
levels: [manifests, state, behaviour]
ran: v3.4.3, with simulated nodes
notes:
- >-
  An experiment's Applications can stay on the hub for about five minutes after the run. Argo CD deletes an Application
  only after it has stopped retrying a sync into the deleted namespace.
- >-
  The linter lists an ApplicationSet as not checked, because it does not render what that deploys.
assumed:
  cluster_parameters:
    is: [name, nameNormalized, server, project, metadata]
    at: applicationset/generators/cluster.go
    says: the parameters of the cluster generator, in addition to its values
  up_to_date:
    is: ResourcesUpToDate
    at: pkg/apis/application/v1alpha1/applicationset_types.go
    says: the condition of an ApplicationSet whose Applications were all generated
  reconciled_at:
    is: ReconciledAt
    at: controller/appcontroller.go
    says: each periodic comparison with Git updates it; `timeout.reconciliation` sets the period
  source_namespaces:
    is: sourceNamespaces
    at: https://github.com/argoproj/argo-cd/blob/37ee0097cf851bc2dd7665fc081bbce61a7e836e/pkg/apis/application/v1alpha1/app_project_types.go
    says: a project admits an Application outside the controller's namespace only if this field matches
not_judged:
- the parameters of generators other than list and clusters
- Applications that no ApplicationSet generates
- whether the application controller still runs; without it, each Application keeps its last status
- Applications with a Helm source were not run
