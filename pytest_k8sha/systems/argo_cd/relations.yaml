# Argo CD reads projects only in its own namespace, which is usually one of these two.
Application.argoproj.io ApplicationSet.argoproj.io:
  references:
  - at: "{[metadata.namespace=argocd],[metadata.namespace=openshift-gitops]}.spec{,.template.spec}.project"
    to: &project AppProject.argoproj.io
    built_in: [default]
    effect: &refused Argo CD syncs nothing for it
  - at: "[!metadata.namespace=argocd][!metadata.namespace=openshift-gitops].spec{,.template.spec}.project"
    to: *project
    any_namespace: true
    built_in: [default]
    admitted_by: spec.sourceNamespaces[]
    effect: *refused
  limits:
  - at: spec{,.template.spec}.syncPolicy.retry.backoff
    less: duration
    than: maxDuration
    or_equal: true
    defaults: [5s, 3m]
    effect: every retry waits for maxDuration
