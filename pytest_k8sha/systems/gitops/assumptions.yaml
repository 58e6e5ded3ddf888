system: Argo CD and Flux
source: https://argo-cd.readthedocs.io/en/stable/user-guide/resource_tracking/
versions: []
groups: [argoproj.io, toolkit.fluxcd.io, fluxcd.controlplane.io]
page: multi-cluster.md
read: the labels and annotations by which they track objects, which are not drift; the options that decide what they prune, skip and recreate
ran: Argo CD v3.4.3; modified builds of Flux v1.8.5 and v1.9.5, without helm-controller
notes:
- >-
  The linter does not download charts. To find the order of a first sync (LNT-125), it knows the CRDs of common charts,
  and infers the rest from names and values. What is uncertain is a suggestion, and does not fail `--fail-on broken`.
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
  pruning:
    is: [Prune=false, spec.syncPolicy.automated.prune, kustomize.toolkit.fluxcd.io/prune, spec.prune]
    says: exempt an object from pruning; Argo CD also never prunes a CRD
  skipping:
    is: [argocd.argoproj.io/hook, kustomize.toolkit.fluxcd.io/ssa, kustomize.toolkit.fluxcd.io/reconcile]
    says: can make the tool leave an existing object as it is
  flux_order:
    is: [status.inventory.entries, spec.dependsOn, spec.wait, spec.healthChecks]
    says: a Kustomization is applied in three stages, each only if all of it passes a dry run (ApplyAllStaged in fluxcd/pkg e2cfd1a2); wait replaces healthChecks
  argo_cd_order:
    is: [status.resources, argocd.argoproj.io/sync-wave, SkipDryRunOnMissingResource=true]
    says: an unknown kind fails the whole sync, and namespaces and CRDs move to the wave of their first use (pkg/sync of gitops-engine)
  argo_cd_retries:
    is: [spec.syncPolicy.retry.limit]
    says: an automated sync is retried five times by default, and then not for the same revision (autoSync in Argo CD 37ee0097)
not_judged:
- the order of a first sync with the real programs; it follows their source
- the options of an Application or Kustomization in another cluster
- HelmReleases and Helm charts with the real programs; fixes and changes were run with Kustomize sources
- the sync status and suspension, which the systems Argo CD ApplicationSet and Flux judge
