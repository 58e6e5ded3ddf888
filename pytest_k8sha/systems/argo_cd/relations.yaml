Application.argoproj.io:
  references:
  - at: spec.project
    to: AppProject.argoproj.io
    any_namespace: true
    built_in: [default]
    admitted_by: spec.sourceNamespaces[]
    effect: Argo CD refuses to sync it
  limits:
  - at: spec.syncPolicy.retry.backoff
    less: duration
    than: maxDuration
    or_equal: true
    effect: every retry waits for maxDuration
ApplicationSet.argoproj.io:
  references:
  - at: spec.template.spec.project
    to: AppProject.argoproj.io
    any_namespace: true
    built_in: [default]
    admitted_by: spec.sourceNamespaces[]
    effect: Argo CD refuses its Applications
