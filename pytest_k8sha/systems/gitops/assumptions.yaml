system: Argo CD and Flux
source: https://argo-cd.readthedocs.io/en/stable/user-guide/resource_tracking/
versions: []
groups: [argoproj.io, toolkit.fluxcd.io]
page: multi-cluster.md
read: the labels and annotations by which they track objects, which are not drift
assumed:
  argo_cd:
    is: [app.kubernetes.io/instance, argocd.argoproj.io/instance, argocd.argoproj.io/tracking-id, argocd.argoproj.io/installation-id]
    says: name the Application and the installation that manage an object
  flux:
    is: [kustomize.toolkit.fluxcd.io/name, kustomize.toolkit.fluxcd.io/namespace, helm.toolkit.fluxcd.io/name, helm.toolkit.fluxcd.io/namespace]
    says: name the Kustomization or HelmRelease that manages an object
  recreation:
    is: [argocd.argoproj.io/sync-options, kustomize.toolkit.fluxcd.io/force]
    says: decide whether an object is deleted and created again instead of being updated
not_judged:
- the sync status and suspension, which the systems Argo CD ApplicationSet and Flux judge
