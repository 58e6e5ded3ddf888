system: Flux
source: https://github.com/fluxcd/kustomize-controller
versions: [v1.8.5, v1.9.4]
groups: [toolkit.fluxcd.io]
page: multi-cluster.md
read: the dependencies, the target cluster and the status of each Kustomization and HelmRelease; the status of each GitRepository
levels: [manifests, state, behaviour]
ran: modified builds of v1.8.5 and v1.9.5, without helm-controller
notes:
- >-
  The Kustomizations of an experiment undo drift once a minute. After an outage of the hub, the controllers can take a
  minute to watch it again.
assumed:
  remote_cluster:
    is: kubeConfig
    at: api/v1/kustomization_types.go
    says: the field that makes a Kustomization apply to another cluster
  suspend:
    is: suspend
    at: api/v1/kustomization_types.go
    says: the field that stops reconciliation, and leaves the last status in place
  history:
    is: History
    at: internal/controller/kustomization_controller.go
    says: each reconciliation of a Kustomization updates `lastReconciled`, also if it changes nothing
  release_storage:
    is: storageNamespace
    at: https://github.com/fluxcd/helm-controller/blob/0f61a8607a62be64638f2f912d9487e653960a6e/api/v2/helmrelease_types.go
    says: a release is stored in this namespace or that of the HelmRelease, whatever its `targetNamespace`
not_judged:
- sources other than GitRepository, and what a release deploys
- the behaviour of helm-controller; only kustomize-controller and the GitRepository controller of source-controller were run
- the released programs were not run; the builds for the tests had other versions of up to two dependencies
- real nodes; those of the tests are simulated
